//go:build long

package paper

import (
	"bytes"
	"encoding/xml"
	"errors"
	"image/png"
	"io"
	"math"
	"slices"
	"strings"
	"testing"
)

func TestCSV(t *testing.T) {
	s := newTimeSeries(2,
		curve{"depth", []float64{0, 1.5, 1234567.89012}},
		curve{"with, comma", []float64{math.NaN(), 1.0 / 3, -2}})
	var b strings.Builder
	if err := s.writeCSV(&b); err != nil {
		t.Fatal(err)
	}
	want := "t,depth,\"with, comma\"\n0,0,\n1,1.5,0.3333\n2,1234567.8901,-2\n"
	if b.String() != want {
		t.Errorf("got\n%s\nwant\n%s", &b, want)
	}
	s.curves[0].values = s.curves[0].values[:2]
	if err := s.writeCSV(&b); err == nil || !strings.Contains(err.Error(), "depth") {
		t.Errorf("writeCSV with a short curve = %v, want an error that names the curve", err)
	}
}

func TestBetween(t *testing.T) {
	c := curve{"c", []float64{0, 10, 20, 30}}
	for _, tt := range []struct {
		first, last int
		want        []float64
	}{{0, 0, []float64{0}}, {1, 2, []float64{10, 20}}, {3, 9, []float64{30}}, {7, 9, nil}} {
		if got := c.between(tt.first, tt.last); !slices.Equal(got, tt.want) {
			t.Errorf("between(%d, %d) = %v, want %v", tt.first, tt.last, got, tt.want)
		}
	}
}

func TestFigureFiles(t *testing.T) {
	f := figure{
		name: "f", title: "Title", xLabel: "t (s)", yLabel: "rate (1/s)", marks: []mark{{"depth", 1, 2}},
		data: newTimeSeries(3, curve{"depth", []float64{0, 1, math.NaN(), 2}}, curve{"default style", []float64{3, 2, 1, 0}}, curve{"empty", []float64{math.NaN(), math.NaN(), math.NaN(), math.NaN()}}),
	}
	files, err := f.render()
	if err != nil {
		t.Fatal(err)
	}
	again, err := f.render()
	if err != nil {
		t.Fatal(err)
	}
	for _, name := range []string{"f.csv", "f.svg", "f.png"} {
		if len(files[name]) == 0 || !bytes.Equal(files[name], again[name]) {
			t.Errorf("%s: two renderings have %d and %d bytes, want identical, nonempty files", name, len(files[name]), len(again[name]))
		}
	}
	if _, err := png.Decode(bytes.NewReader(files["f.png"])); err != nil {
		t.Error(err)
	}
	var texts []string
	for d := xml.NewDecoder(bytes.NewReader(files["f.svg"])); ; {
		token, err := d.Token()
		if errors.Is(err, io.EOF) {
			break
		} else if err != nil {
			t.Fatal(err)
		}
		if s, ok := token.(xml.CharData); ok {
			texts = append(texts, string(s))
		}
	}
	for _, want := range []string{"Title", "t (s)", "rate (1/s)", "depth", "default style"} {
		if !slices.Contains(texts, want) {
			t.Errorf("texts in the SVG = %q, want %q among them", texts, want)
		}
	}
	if slices.Contains(texts, "empty") {
		t.Error("the legend has a curve without values")
	}
}

func TestTicks(t *testing.T) {
	for _, tt := range []struct {
		low, high float64
		want      []string
	}{
		{0, 10, []string{"0", "1", "2", "3", "4", "5", "6", "7", "8", "9", "10"}},
		{0, 150, []string{"0", "20", "40", "60", "80", "100", "120", "140"}},
		{0, 1.8, []string{"0.0", "0.2", "0.4", "0.6", "0.8", "1.0", "1.2", "1.4", "1.6", "1.8"}},
		{0, 3300, []string{"0", "500", "1,000", "1,500", "2,000", "2,500", "3,000"}},
		{15, 34, []string{"16", "18", "20", "22", "24", "26", "28", "30", "32", "34"}},
	} {
		var got []string
		for _, tick := range (roundTicks{}).Ticks(tt.low, tt.high) {
			got = append(got, tick.Label)
		}
		if !slices.Equal(got, tt.want) {
			t.Errorf("Ticks(%v, %v) = %q, want %q", tt.low, tt.high, got, tt.want)
		}
	}
}
