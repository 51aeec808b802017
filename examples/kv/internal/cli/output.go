package cli

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"os"
	"strconv"
	"strings"
	"text/tabwriter"
	"unicode"
	"unicode/utf8"

	"golang.org/x/term"

	"github.com/insecure-scuttlebutt/scuttlebutt/examples/kv/internal/parse"
)

// show fetches path and decodes the response into v, if isExpected accepts it. It then prints the
// response unchanged with -json, and otherwise the result of rows as a table.
func (c *caller) show(ctx context.Context, path string, isExpected func([]byte) bool, v any, rows func() [][]string) error {
	body, _, err := c.fetch(ctx, path)
	if err != nil {
		return err
	}
	if err := c.decode(body, isExpected, v); err != nil {
		return err
	}
	if c.json {
		return c.writeJSON(string(body))
	}
	return writeTable(c.stdout, rows())
}

func (c *caller) decodeError(err error) error {
	return fmt.Errorf("cannot decode the response from %s: %w; is that the -http address of a kv daemon?", c.addr, err)
}

// printJSON prints v as one line of JSON.
func (c *caller) printJSON(v any) error {
	var line strings.Builder
	if err := encodeJSON(&line, v); err != nil {
		return err
	}
	return c.writeJSON(line.String())
}

func encodeJSON(w io.Writer, v any) error {
	e := json.NewEncoder(w)
	e.SetEscapeHTML(false)
	return e.Encode(v)
}

// writeJSON prints valid JSON, with control characters escaped on a terminal.
func (c *caller) writeJSON(text string) error {
	if isTerminal(c.stdout) {
		text = escapeJSON(text)
	}
	_, err := io.WriteString(c.stdout, text)
	return err
}

// writeTable writes rows with aligned columns. It modifies them.
func writeTable(w io.Writer, rows [][]string) error {
	t := tabwriter.NewWriter(w, 0, 0, 2, ' ', 0)
	for _, row := range rows {
		for i, cell := range row {
			row[i] = quoteIfNeeded(cell)
		}
		fmt.Fprintln(t, strings.Join(row, "\t"))
	}
	return t.Flush()
}

// quoteIfNeeded returns text unchanged if it is one unambiguous, printable line, and otherwise as a
// quoted Go string.
func quoteIfNeeded(text string) string {
	if text == "" || !parse.IsPrintable(text) || text[0] == '"' || strings.TrimSpace(text) != text {
		return strconv.Quote(text)
	}
	return text
}

// quoteField is like quoteIfNeeded, but also quotes text with spaces, so that it is a single field.
func quoteField(text string) string {
	if strings.Contains(text, " ") {
		return strconv.Quote(text)
	}
	return quoteIfNeeded(text)
}

// isTerminal reports whether w is a terminal.
func isTerminal(w io.Writer) bool {
	file, ok := w.(*os.File)
	return ok && term.IsTerminal(int(file.Fd()))
}

// isPipe reports whether w is a pipe.
func isPipe(w io.Writer) bool {
	file, ok := w.(*os.File)
	if !ok {
		return false
	}
	info, err := file.Stat()
	return err == nil && info.Mode()&os.ModeNamedPipe != 0
}

// isControl reports whether r can command a terminal or change how it lays out other text. That
// includes C0, DEL, C1, and the bidirectional controls, but not newlines and tabs.
func isControl(r rune) bool {
	return r != '\n' && r != '\t' && unicode.In(r, unicode.Cc, unicode.Bidi_Control, unicode.Zl, unicode.Zp)
}

// escapeText replaces control characters and invalid UTF-8 with Go escapes such as \x1b.
func escapeText(text string) string {
	var b strings.Builder
	for text != "" {
		r, size := utf8.DecodeRuneInString(text)
		char := text[:size]
		invalid := r == utf8.RuneError && size == 1
		if isControl(r) || invalid {
			char = strings.Trim(strconv.Quote(char), `"`)
		}
		b.WriteString(char)
		text = text[size:]
	}
	return b.String()
}

// escapeJSON replaces control characters in valid JSON with escapes, and invalid UTF-8 with U+FFFD.
// The result decodes to the same value. Package json escapes only some control characters.
func escapeJSON(text string) string {
	var b strings.Builder
	for _, r := range text {
		switch {
		case r == '\r': // JSON allows it only as white space
		case isControl(r):
			fmt.Fprintf(&b, `\u%04x`, r)
		default:
			b.WriteRune(r)
		}
	}
	return b.String()
}

// report prints an error or a warning. It may quote a server or a file, so it is always escaped.
func report(stderr io.Writer, format string, args ...any) {
	fmt.Fprintln(stderr, escapeText(fmt.Sprintf(format, args...)))
}
