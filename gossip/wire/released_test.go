package wire

import (
	"bytes"
	"encoding/hex"
	"flag"
	"fmt"
	"math"
	"os"
	"path/filepath"
	"reflect"
	"strings"
	"testing"

	"github.com/insecure-scuttlebutt/scuttlebutt/clock"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/message"
)

var writeMessages = flag.String("write-messages", "", "record messages in the new file testdata/NAME.hex")

// Release 0.14 added forms to version 15. They keep their bytes, like those of TestGolden.
func TestMessagesOfReleases(t *testing.T) {
	c, want := New("test"), laterSamples()
	if *writeMessages != "" {
		recordMessages(t, c, want)
	}

	text, err := os.ReadFile(filepath.Join("testdata", "messages-3038a91f.hex"))
	if err != nil {
		t.Fatal(err)
	}
	lines := strings.Fields(string(text))
	if len(lines) != len(want) {
		t.Fatalf("the recording has %d messages, want %d", len(lines), len(want))
	}

	for i, m := range want {
		b, err := hex.DecodeString(lines[i])
		if err != nil {
			t.Fatal(err)
		}
		if got := c.Encode(m); !bytes.Equal(got, b) {
			t.Errorf("sample %d, a %v: encoded to\n%x, want\n%x", i, m.Kind, got, b)
		}
		if got, err := c.Decode(b); err != nil || !reflect.DeepEqual(got, m) {
			t.Errorf("sample %d: decoded\n%+v, %v, want\n%+v", i, got, err, m)
		}
	}
}

func recordMessages(t *testing.T, c *Codec, all []*message.Message) {
	file, err := os.OpenFile(filepath.Join("testdata", *writeMessages+".hex"), os.O_WRONLY|os.O_CREATE|os.O_EXCL, 0o644)
	if err != nil {
		t.Fatal(err)
	}
	for _, m := range all {
		if _, err := fmt.Fprintf(file, "%x\n", c.Encode(m)); err != nil {
			t.Fatal(err)
		}
	}
	if err := file.Close(); err != nil {
		t.Fatal(err)
	}
}

// laterSamples returns messages with an absence, short reports, the types of spaces, and the
// request and answer for part of a long retirement.
func laterSamples() []*message.Message {
	a, b, c := clock.Replica{Node: "a", Epoch: 1000}, clock.Replica{Node: "b", Epoch: 999}, clock.Replica{Node: "c", Epoch: 5}
	reports := &message.Message{Kind: message.Fin, From: a, HLC: start, ShortReports: true, ReportSum: 9, Reports: []message.Report{
		{Member: a, Head: 3, HLC: start, Safe: 5, View: message.Hash{Hi: 3}, Outside: message.Hash{Lo: 4}, Waits: true, Seats: 6},
		{Member: b, Head: 4, HLC: start - 7, Safe: 5, View: message.Hash{Hi: 3}, Outside: message.Hash{Lo: 4}, Seats: 6},
		{Member: c, Head: 5, HLC: start + 8, Safe: 2, View: message.Hash{Hi: 1}},
	}}

	types := &message.Message{Kind: message.Ack, From: a, HLC: start,
		Hashes: []message.SpaceHash{{Space: "carts", Hash: message.Hash{Hi: 1, Lo: 2}, Type: "map"}},
		Types: []message.SpaceType{
			{Space: "carts", Type: "map", Basis: message.TypeWritten},
			{Space: "hits", Type: "counter", Basis: message.TypeAgreed},
			{Space: "notes", Type: "text", Basis: message.TypeReported},
		},
	}

	request := &message.Message{Kind: message.Pull, From: a, HLC: start, Page: &message.Page{Table: message.RetirementTable, After: "d"}}
	request.SetListCursor(math.MaxUint64)

	answer := &message.Message{Kind: message.Push, From: b, HLC: start, Page: &message.Page{Table: message.RetirementTable, After: "d", More: true},
		Retired: []message.Retirement{{
			Node: "job", Gone: 9, Final: 7, Proof: message.NoProof,
			Vanished: []uint64{4, 9}, Prunings: []message.Pruning{{Epoch: 4, Version: 3}, {Epoch: 9, Version: 7}},
		}},
	}
	answer.SetListRest(1 << 60)

	return []*message.Message{absenceSample(testAbsence), reports, types, request, answer}
}
