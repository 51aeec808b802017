// Package textfile reads key, access, and PEM files in the forms that people and editors save them.
// This package is for applications.
//
// A file may be UTF-8 or UTF-16, with or without a byte order mark, and its lines may end in LF,
// CRLF, or CR. Blank lines, comments, and whitespace around a line are ignored. A comment starts
// with a # at the beginning of a line or after whitespace.
//
// An error names the file, the line, and the cause. It never quotes the contents, which may be
// secret.
package textfile

import (
	"bytes"
	"encoding/binary"
	"fmt"
	"io"
	"os"
	"strings"
	"unicode"
	"unicode/utf16"
)

// maxSize limits a file, because a device such as /dev/zero has no end.
const maxSize = 64 << 20

// A File holds the undecoded contents of a file.
type File struct {
	// Name identifies the file in errors.
	Name string
	// Data is the contents as stored. Compare it to find out whether a file has changed.
	Data []byte
}

// Read reads the named file, which may have up to 64 MiB.
func Read(name string) (File, error) {
	f, err := os.Open(name)
	if err != nil {
		return File{}, err
	}
	defer f.Close()
	data, err := io.ReadAll(io.LimitReader(f, maxSize+1))
	if err != nil {
		return File{}, err
	}
	if len(data) > maxSize {
		return File{}, fmt.Errorf("%s: the file has more than %d bytes", name, maxSize)
	}
	return File{Name: name, Data: data}, nil
}

// Errorf returns an error that starts with the file's name and the line number. Line 0 stands for
// the whole file.
func (f File) Errorf(line int, format string, args ...any) error {
	err := fmt.Errorf(format, args...)
	if line == 0 {
		return fmt.Errorf("%s: %w", f.Name, err)
	}
	return fmt.Errorf("%s: line %d: %w", f.Name, line, err)
}

// A Line is a line that is neither blank nor only a comment.
type Line struct {
	// Number is the line number, starting at 1.
	Number int
	// Text is the line without its comment and surrounding whitespace. It is never empty. Split it
	// with [strings.Fields].
	Text string
	// Comment is the comment at the end of the line, including the #, or empty. A format whose last
	// field may start with # finds that field here.
	Comment string
}

// Lines returns the lines of the file. An empty file has no lines, and is not an error.
func (f File) Lines() ([]Line, error) {
	text := string(f.Data)
	if order := utf16Order(f.Data); order != nil {
		if len(f.Data)%2 != 0 {
			return nil, f.Errorf(0, "the UTF-16 text is truncated or mixed with another encoding; save the file as UTF-8")
		}
		units := make([]uint16, len(f.Data)/2)
		for i := range units {
			units[i] = order.Uint16(f.Data[2*i:])
		}
		text = string(utf16.Decode(units))
	}
	lines := split(text)
	for _, l := range lines {
		if strings.Contains(l.Text+l.Comment, "\x00") {
			return nil, f.Errorf(l.Number, "found a NUL byte: the file is binary or mixes encodings; save it as UTF-8")
		}
	}
	return lines, nil
}

// utf16Order returns the byte order of UTF-16 text, or nil for any other data.
func utf16Order(data []byte) binary.ByteOrder {
	switch {
	case bytes.HasPrefix(data, []byte("\xff\xfe")):
		return binary.LittleEndian
	case bytes.HasPrefix(data, []byte("\xfe\xff")):
		return binary.BigEndian
	case len(data) < 2:
		return nil
	}
	// Without a mark, the first character decides. It is ASCII in every format that has lines.
	switch {
	case data[0] != 0 && data[1] == 0:
		return binary.LittleEndian
	case data[0] == 0 && data[1] != 0:
		return binary.BigEndian
	}
	return nil
}

// normalize unifies line ends, and turns invisible characters into spaces: the byte order mark, which
// concatenation leaves in the middle of a file, zero-width spaces, and the end-of-file mark of DOS.
var normalize = strings.NewReplacer("\r\n", "\n", "\r", "\n", "\ufeff", " ", "\u200b", " ", "\u2060", " ", "\x1a", " ")

// split returns the lines of decoded text.
func split(text string) []Line {
	var lines []Line
	number := 0
	for line := range strings.Lines(normalize.Replace(text)) {
		number++
		at := commentStart(line)
		if text := strings.TrimSpace(line[:at]); text != "" {
			lines = append(lines, Line{Number: number, Text: text, Comment: strings.TrimSpace(line[at:])})
		}
	}
	return lines
}

// commentStart returns the index of the # that starts a comment, or len(line).
func commentStart(line string) int {
	afterSpace := true
	for i, r := range line {
		if r == '#' && afterSpace {
			return i
		}
		afterSpace = unicode.IsSpace(r)
	}
	return len(line)
}
