package paper

import (
	"bytes"
	"encoding/csv"
	"fmt"
	"image/color"
	"io"
	"math"
	"os"
	"path/filepath"
	"strconv"
	"strings"

	"gonum.org/v1/plot"
	"gonum.org/v1/plot/plotter"
	"gonum.org/v1/plot/vg"
	"gonum.org/v1/plot/vg/draw"
	"gonum.org/v1/plot/vg/vgimg"
	"gonum.org/v1/plot/vg/vgsvg"

	"github.com/insecure-scuttlebutt/scuttlebutt/bench/internal/report"
)

// A dataset holds curves that share their x values.
type dataset struct {
	xName  string // header of the first CSV column
	xs     []float64
	curves []curve
}

// A curve has one value for each x value of its dataset. NaN marks a missing value.
type curve struct {
	name   string
	values []float64
}

// newTimeSeries returns a dataset whose x values are the seconds 0 through last.
func newTimeSeries(last int, curves ...curve) dataset {
	s := dataset{xName: "t", curves: curves}
	for t := range last + 1 {
		s.xs = append(s.xs, float64(t))
	}
	return s
}

// between returns the values of a time series from second first through second last.
func (c curve) between(first, last int) []float64 {
	return c.values[min(first, len(c.values)):min(last+1, len(c.values))]
}

// writeCSV writes a header and one line for each x value.
func (s dataset) writeCSV(w io.Writer) error {
	lines := [][]string{{s.xName}}
	for _, x := range s.xs {
		lines = append(lines, []string{formatDecimal(x)})
	}
	for _, c := range s.curves {
		if len(c.values) != len(s.xs) {
			return fmt.Errorf("bench: curve %s has %d values for %d points", c.name, len(c.values), len(s.xs))
		}
		lines[0] = append(lines[0], c.name)
		for i, v := range c.values {
			lines[1+i] = append(lines[1+i], formatDecimal(v))
		}
	}
	return csv.NewWriter(w).WriteAll(lines)
}

// formatDecimal formats a value with at most four decimals. It returns "" for NaN.
func formatDecimal(v float64) string {
	if math.IsNaN(v) {
		return ""
	}
	return strconv.FormatFloat(math.Round(v*1e4)/1e4, 'f', -1, 64)
}

// A figure is a dataset with the settings for drawing it.
type figure struct {
	name           string // file name without the extension
	title          string
	xLabel, yLabel string // including units
	data           dataset
	marks          []mark  // published values
	yMax           float64 // 0 fits the axis to the curves
	logX           bool
	legend         corner
}

// A mark is a single point, drawn as a ring in the color of its curve.
type mark struct {
	curve string
	x, y  float64
}

// A corner is the position of the legend. The zero value is the top right.
type corner struct{ left, bottom bool }

const (
	figureWidth  = 19 * vg.Centimeter
	figureHeight = 11 * vg.Centimeter
	figureDPI    = 144
)

// A lineStyle is the appearance of a curve. The colors are from the Okabe-Ito palette, which suits
// color-blind readers. The dashes distinguish curves in black-and-white print.
type lineStyle struct {
	color  color.RGBA
	dashes []vg.Length
	width  vg.Length
}

var (
	black     = color.RGBA{0, 0, 0, 255}
	gray      = color.RGBA{110, 110, 110, 255}
	orange    = color.RGBA{230, 159, 0, 255}
	skyBlue   = color.RGBA{86, 180, 233, 255}
	blue      = color.RGBA{0, 114, 178, 255}
	vermilion = color.RGBA{213, 94, 0, 255}
	purple    = color.RGBA{204, 121, 167, 255}
)

var (
	solid       []vg.Length
	dashed      = []vg.Length{vg.Points(6), vg.Points(3)}
	shortDashed = []vg.Length{vg.Points(3), vg.Points(2)}
	dotted      = []vg.Length{vg.Points(1.5), vg.Points(2.5)}
	dashDotted  = []vg.Length{vg.Points(8), vg.Points(2.5), vg.Points(1.5), vg.Points(2.5)}
)

// lineStyles maps curve names to styles, so that a curve looks the same in every figure.
var lineStyles = map[string]lineStyle{
	"precise-newest":  {skyBlue, solid, 1.5},
	"precise-oldest":  {orange, dashed, 1.5},
	"depth":           {blue, solid, 2},
	"breadth":         {vermilion, dashDotted, 2},
	"span":            {purple, dotted, 2},
	"hybrid":          {black, shortDashed, 1.5},
	"AIMD":            {vermilion, dashDotted, 1.5},
	"quota":           {blue, solid, 2},
	"capacity":        {gray, dotted, 1.5},
	"median":          {blue, solid, 2},
	"lower quartile":  {skyBlue, dashed, 1.5},
	"upper quartile":  {vermilion, dashed, 1.5},
	spreadLawName:     {gray, dotted, 2},
	"greedy, mean":    {blue, solid, 2},
	"greedy, lowest":  {skyBlue, dashed, 1.5},
	"greedy, highest": {purple, dashed, 1.5},
	"modest, mean":    {vermilion, solid, 2},
	"modest, lowest":  {orange, dotted, 2},
}

func styleOf(name string) lineStyle {
	if k, ok := lineStyles[name]; ok {
		return k
	}
	return lineStyle{black, solid, 1.5}
}

// plot lays out the figure.
func (f figure) plot() (*plot.Plot, error) {
	p := plot.New()
	for _, style := range []*draw.TextStyle{
		&p.Title.TextStyle, &p.Legend.TextStyle, &p.X.Label.TextStyle, &p.Y.Label.TextStyle, &p.X.Tick.Label, &p.Y.Tick.Label,
	} {
		style.Font.Variant = "Sans"
	}
	p.Title.Text = f.title
	p.Title.Padding = vg.Points(6)
	p.X.Label.Text, p.Y.Label.Text = f.xLabel, f.yLabel
	p.Legend.Top, p.Legend.Left = !f.legend.bottom, f.legend.left
	p.Legend.ThumbnailWidth = vg.Points(32)
	p.Legend.Padding = vg.Points(3)
	p.Legend.XOffs = vg.Points(-8)
	if f.legend.left {
		p.Legend.XOffs = vg.Points(8)
	}
	p.X.Tick.Marker, p.Y.Tick.Marker = roundTicks{}, roundTicks{}
	grid := plotter.NewGrid()
	grid.Horizontal.Color, grid.Vertical.Color = color.Gray{225}, color.Gray{225}
	p.Add(grid)
	for _, c := range f.data.curves {
		if err := f.addCurve(p, c, styleOf(c.name)); err != nil {
			return nil, fmt.Errorf("bench: draw %s of %s: %w", c.name, f.name, err)
		}
	}
	for _, m := range f.marks {
		if err := f.addMark(p, m); err != nil {
			return nil, fmt.Errorf("bench: draw %s: %w", f.name, err)
		}
	}
	p.X.Min, p.X.Max = f.data.xs[0], f.data.xs[len(f.data.xs)-1]
	p.Y.Min = 0
	if f.yMax > 0 {
		p.Y.Max = f.yMax
	}
	if f.logX {
		p.X.Scale = plot.LogScale{}
		var at plot.ConstantTicks
		for _, x := range f.data.xs {
			at = append(at, plot.Tick{Value: x, Label: report.Fixed(x, 0)})
		}
		p.X.Tick.Marker = at
	}
	return p, nil
}

func (f figure) addCurve(p *plot.Plot, c curve, style lineStyle) error {
	var points plotter.XYs
	for i, v := range c.values {
		if !math.IsNaN(v) {
			points = append(points, plotter.XY{X: f.data.xs[i], Y: v})
		}
	}
	if len(points) == 0 {
		return nil
	}
	line, err := plotter.NewLine(points)
	if err != nil {
		return err
	}
	line.Color = style.color
	line.Dashes = style.dashes
	line.Width = vg.Points(float64(style.width))
	p.Add(line)
	p.Legend.Add(c.name, line)
	return nil
}

func (f figure) addMark(p *plot.Plot, m mark) error {
	s, err := plotter.NewScatter(plotter.XYs{{X: m.x, Y: m.y}})
	if err != nil {
		return err
	}
	s.GlyphStyle = draw.GlyphStyle{Color: styleOf(m.curve).color, Radius: vg.Points(4.5), Shape: draw.RingGlyph{}}
	p.Add(s)
	return nil
}

// roundTicks divides an axis into at most ten steps of 1, 2, or 5 times a power of ten.
type roundTicks struct{}

// Ticks implements plot.Ticker.
func (roundTicks) Ticks(low, high float64) []plot.Tick {
	step := math.Pow(10, math.Ceil(math.Log10((high-low)/10)))
	for _, divisor := range []float64{5, 2} {
		if step/divisor >= (high-low)/10 {
			step /= divisor
			break
		}
	}
	_, fraction, _ := strings.Cut(formatDecimal(step), ".")
	var all []plot.Tick
	for i := math.Ceil(low / step); i*step <= high; i++ {
		all = append(all, plot.Tick{Value: i * step, Label: report.Fixed(i*step, len(fraction))})
	}
	return all
}

// margin is the blank space around a figure.
const margin = 4 * vg.Millimeter

// drawPlot draws a plot on a white background.
func drawPlot(p *plot.Plot, c vg.CanvasSizer) {
	whole := draw.New(c)
	whole.FillPolygon(color.White, []vg.Point{{X: 0, Y: 0}, {X: figureWidth, Y: 0}, {X: figureWidth, Y: figureHeight}, {X: 0, Y: figureHeight}})
	p.Draw(draw.Crop(whole, margin, -margin, margin, -margin))
}

// render returns the figure's CSV, SVG, and PNG files by name. Its output is deterministic.
func (f figure) render() (map[string][]byte, error) {
	var csvData, svgData, pngData bytes.Buffer
	if err := f.data.writeCSV(&csvData); err != nil {
		return nil, err
	}
	p, err := f.plot()
	if err != nil {
		return nil, err
	}
	svg := vgsvg.New(figureWidth, figureHeight)
	drawPlot(p, svg)
	if _, err := svg.WriteTo(&svgData); err != nil {
		return nil, err
	}
	portableSVG := bytes.ReplaceAll(svgData.Bytes(), []byte("font-family:Liberation Sans;"), []byte("font-family:Liberation Sans,Arial,Helvetica,sans-serif;"))
	png := vgimg.PngCanvas{Canvas: vgimg.NewWith(vgimg.UseWH(figureWidth, figureHeight), vgimg.UseDPI(figureDPI))}
	drawPlot(p, png)
	if _, err := png.WriteTo(&pngData); err != nil {
		return nil, err
	}
	return map[string][]byte{f.name + ".csv": csvData.Bytes(), f.name + ".svg": portableSVG, f.name + ".png": pngData.Bytes()}, nil
}

// save writes the figure's files to an existing directory.
func (f figure) save(dir string) error {
	files, err := f.render()
	if err != nil {
		return err
	}
	for name, data := range files {
		if err := os.WriteFile(filepath.Join(dir, name), data, 0o666); err != nil {
			return err
		}
	}
	return nil
}
