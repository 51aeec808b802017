package keyio

import (
	"bufio"
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"io"
	"iter"

	"github.com/insecure-scuttlebutt/scuttlebutt/examples/kv/internal/api"
)

// maxObject limits the text of one entry. It fits the largest one with every byte escaped as \u0000.
const maxObject = 8 * api.MaxValue

const byteOrderMark = "\ufeff"

var (
	errTooLong   = fmt.Errorf("the entry is longer than %d bytes; a value must be at most %d bytes long", maxObject, api.MaxValue)
	errOpenArray = errors.New("the input ends before the closing ] of the array")
	errStopped   = errors.New("the caller ended the iteration")
)

// Reader reads the lines of kv export or kv list -json -values, or the array of consul kv export.
// The input may be indented, and in UTF-8 or UTF-16. A Reader keeps only one entry in memory.
type Reader struct {
	// Flagged counts the entries read so far that had nonzero Consul flags, which the Reader drops.
	Flagged int

	in    *bufio.Reader
	line  int    // of the next byte, or of the entry that is being read
	text  []byte // of the current entry
	scope string // Consul partition and namespace of the first entry
	plain plainValues
}

// NewReader returns a Reader that reads from in.
func NewReader(in io.Reader) *Reader { return &Reader{in: bufio.NewReader(in), line: 1} }

// All yields the entries in order. It ends after the first error, which begins with a line number.
// Call it only once.
func (r *Reader) All() iter.Seq2[Entry, error] {
	return func(yield func(Entry, error) bool) {
		err := r.read(func(e Entry) bool { return yield(e, nil) })
		if !errors.Is(err, io.EOF) && !errors.Is(err, errStopped) {
			yield(Entry{}, fmt.Errorf("line %d: %w", r.line, err))
		}
	}
}

// read returns io.EOF after the last entry.
func (r *Reader) read(yield func(Entry) bool) (err error) {
	if r.in, err = toUTF8(r.in); err != nil {
		return err
	}
	first, err := r.peek()
	if err != nil {
		return err
	}
	if first == '[' {
		return r.readArray(yield)
	}
	for {
		end := r.readEntry(first)
		if end != nil && !errors.Is(end, io.EOF) {
			return withFormatHint(end, r.text) // etcdctl prints one line, which may be too long
		}
		if err := cmp.Or(r.emit(false, yield), end); err != nil {
			return err
		}
		r.line += bytes.Count(r.text, []byte("\n"))
		if first, err = r.peek(); err != nil {
			return err
		}
	}
}

// peek skips white space and byte order marks, and returns the next byte without consuming it. A
// byte order mark can appear in the middle of the input if files were concatenated.
func (r *Reader) peek() (byte, error) {
	for {
		b, err := r.in.Peek(1)
		if err != nil {
			return 0, err
		}
		c, skip := b[0], 1
		switch c {
		case '\n':
			r.line++
		case ' ', '\t', '\r':
		case byteOrderMark[0]:
			if b, _ := r.in.Peek(len(byteOrderMark)); string(b) != byteOrderMark {
				return c, nil
			}
			skip = len(byteOrderMark)
		default:
			return c, nil
		}
		_, _ = r.in.Discard(skip) // the bytes are buffered
	}
}

// readEntry reads into r.text an object, which may span lines, and the rest of its last line, so that
// fields.decode rejects trailing text. first is the next byte of the input.
func (r *Reader) readEntry(first byte) error {
	r.text = r.text[:0]
	if first == '{' {
		_, _ = r.in.Discard(1) // the byte is buffered
		if err := r.readObject(); err != nil || bytes.HasSuffix(r.text, []byte("\n")) {
			return err
		}
	}
	for {
		part, err := r.in.ReadSlice('\n')
		r.text = append(r.text, part...)
		if len(r.text) > maxObject {
			return errTooLong
		}
		if !errors.Is(err, bufio.ErrBufferFull) {
			return err
		}
	}
}

// readArray reads an array of objects, which must be the rest of the input.
func (r *Reader) readArray(yield func(Entry) bool) error {
	_, _ = r.in.Discard(1) // the opening bracket
	c, err := r.expect("{]")
	for err == nil && c != ']' {
		if err = r.readObject(); err == nil {
			err = r.emit(true, yield)
		}
		if err == nil {
			r.line += bytes.Count(r.text, []byte("\n"))
			c, err = r.expect(",]")
		}
		if err == nil && c == ',' {
			c, err = r.expect("{")
		}
	}
	if errors.Is(err, io.EOF) {
		return errOpenArray
	} else if err != nil {
		return err
	}
	if _, err := r.peek(); err != nil {
		return err
	}
	return errors.New("unexpected text after the closing ] of the array")
}

// expect consumes the next byte after any white space. It fails unless that byte is in oneOf.
func (r *Reader) expect(oneOf string) (byte, error) {
	c, err := r.peek()
	if err != nil {
		return 0, err
	}
	if want := bytes.Split([]byte(oneOf), nil); !bytes.Contains([]byte(oneOf), []byte{c}) {
		return 0, fmt.Errorf("invalid array of objects: want %s, got %q", bytes.Join(want, []byte(" or ")), []byte{c})
	}
	return r.in.ReadByte()
}

// readObject reads into r.text an object whose opening brace has been consumed. An entry has no
// nested objects, so any brace outside a string ends it, and fields.decode reports a wrong one.
func (r *Reader) readObject() error {
	r.text = append(r.text[:0], '{')
	for quoted, escaped := false, false; len(r.text) <= maxObject; {
		c, err := r.in.ReadByte()
		if err != nil {
			return err
		}
		r.text = append(r.text, c)
		switch {
		case quoted && c == '\n', !quoted && (c == '{' || c == '}'):
			return nil
		case escaped:
			escaped = false
		case c == '\\':
			escaped = true
		case c == '"':
			quoted = !quoted
		}
	}
	return errTooLong
}

// emit decodes r.text and yields its entry.
func (r *Reader) emit(consul bool, yield func(Entry) bool) error {
	var f fields
	if err := f.decode(bytes.TrimRight(r.text, space), consul); err != nil {
		return withFormatHint(err, r.text)
	}
	e, err := f.entry()
	if err != nil {
		return err
	}
	if consul {
		scope := cmp.Or(f.partition.text, "default") + "/" + cmp.Or(f.namespace.text, "default")
		r.scope = cmp.Or(r.scope, scope)
		if scope != r.scope {
			return fmt.Errorf("the partition and namespace change from %.80q to %.80q, so keys could collide; export one at a time", r.scope, scope)
		}
		if f.flags.set && f.flags.text != "0" {
			r.Flagged++
		}
	}
	e.Line = r.line
	if f.value.set {
		r.plain.check(e, f.value.text)
	}
	if !yield(e) {
		return errStopped
	}
	return nil
}
