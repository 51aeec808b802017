package text

import (
	"bufio"
	"compress/gzip"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
)

// A trace is the editing history of one text.
type trace struct {
	edits []edit
	want  string // the final text
}

// An edit replaces some characters. Positions and lengths count Unicode code points.
type edit struct {
	at, removed int
	added       string
}

// UnmarshalJSON decodes an array of the position, the number of removed characters, and the added text.
func (e *edit) UnmarshalJSON(b []byte) error {
	fields := []any{&e.at, &e.removed, &e.added}
	if err := json.Unmarshal(b, &fields); err != nil {
		return err
	}
	if len(fields) < 3 {
		return fmt.Errorf("patch %s has %d elements, want 3", b, len(fields))
	}
	return nil
}

// readTrace reads a JSON file, which may be compressed with gzip.
func readTrace(path string) (*trace, error) {
	f, err := os.Open(path)
	if err != nil {
		return nil, err
	}
	defer f.Close()
	t, err := decodeTrace(bufio.NewReader(f))
	if err != nil {
		return nil, fmt.Errorf("%s: %w", path, err)
	}
	return t, nil
}

func decodeTrace(in *bufio.Reader) (t *trace, err error) {
	var r io.Reader = in
	if magic, _ := in.Peek(2); string(magic) == "\x1f\x8b" { // Decode reports a read error
		if r, err = gzip.NewReader(in); err != nil {
			return nil, err
		}
	}
	var file struct {
		Kind, StartContent, EndContent string
		Txns                           []struct{ Patches []edit }
	}
	if err := json.NewDecoder(r).Decode(&file); err != nil {
		return nil, fmt.Errorf("not an editing trace: %w", err)
	}
	if file.Kind == "concurrent" {
		return nil, errors.New("the trace is concurrent, want a sequential one")
	}
	t = &trace{want: file.EndContent}
	if file.StartContent != "" {
		t.edits = append(t.edits, edit{added: file.StartContent})
	}
	for _, txn := range file.Txns {
		t.edits = append(t.edits, txn.Patches...)
	}
	if len(t.edits) == 0 {
		return nil, errors.New("the trace has no edits")
	}
	return t, nil
}
