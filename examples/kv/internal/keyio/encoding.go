package keyio

import (
	"bufio"
	"bytes"
	"encoding/binary"
	"errors"
	"io"
	"unicode/utf16"
	"unicode/utf8"
)

// toUTF8 converts UTF-16 to UTF-8, and returns other input unchanged. JSON begins with an ASCII
// character, so a zero byte reveals UTF-16 even without a byte order mark.
func toUTF8(in *bufio.Reader) (*bufio.Reader, error) {
	b, err := in.Peek(2)
	switch {
	case errors.Is(err, io.EOF):
		return bufio.NewReader(bytes.NewReader(b)), nil
	case err != nil:
		return nil, err
	case string(b) == "\xff\xfe", b[0] != 0 && b[1] == 0:
		return bufio.NewReader(&utf16Reader{in: in, order: binary.LittleEndian}), nil
	case string(b) == "\xfe\xff", b[0] == 0 && b[1] != 0:
		return bufio.NewReader(&utf16Reader{in: in, order: binary.BigEndian}), nil
	}
	return in, nil
}

var errUTF16 = errors.New("invalid UTF-16: a character is incomplete")

// utf16Reader converts UTF-16 to UTF-8. It fails on invalid input, which the decoder in
// golang.org/x/text would replace with U+FFFD.
type utf16Reader struct {
	in    *bufio.Reader
	order binary.ByteOrder
	unit  [2]byte
	out   bytes.Buffer // converted but not yet read
	err   error        // returned once out is empty
}

func (u *utf16Reader) Read(p []byte) (int, error) {
	for u.err == nil && u.out.Len() < len(p) {
		var r rune
		if r, u.err = u.readRune(); u.err == nil {
			u.out.WriteRune(r)
		}
	}
	if u.out.Len() == 0 {
		return 0, u.err
	}
	return u.out.Read(p)
}

func (u *utf16Reader) readRune() (rune, error) {
	r, err := u.readUnit()
	if err != nil || !utf16.IsSurrogate(r) {
		return r, err
	}
	low, err := u.readUnit()
	if err != nil && !errors.Is(err, io.EOF) {
		return 0, err
	}
	r = utf16.DecodeRune(r, low)
	if r == utf8.RuneError {
		return 0, errUTF16
	}
	return r, nil
}

func (u *utf16Reader) readUnit() (rune, error) {
	switch _, err := io.ReadFull(u.in, u.unit[:]); {
	case errors.Is(err, io.ErrUnexpectedEOF):
		return 0, errUTF16
	case err != nil:
		return 0, err
	}
	return rune(u.order.Uint16(u.unit[:])), nil
}
