package textfile

import (
	"bytes"
	"errors"
	"io"
	"unicode/utf8"

	"golang.org/x/text/encoding"
	"golang.org/x/text/encoding/unicode"
	"golang.org/x/text/transform"
)

var errInvalidUTF16 = errors.New("invalid UTF-16: the text is truncated or mixes encodings; save it as UTF-8")

// NewReader returns a reader of the text in r, without its byte order mark. The reader converts
// UTF-16 that has such a mark to UTF-8, and fails where that text is invalid. It leaves any other
// input unchanged.
func NewReader(r io.Reader) io.Reader {
	return transform.NewReader(r, lossless{unicode.BOMOverride(transform.Nop)})
}

// lossless is a decoder that fails instead of replacing invalid input with U+FFFD, which would
// silently change a token or a value.
type lossless struct{ transform.Transformer }

func (l lossless) Transform(dst, src []byte, atEOF bool) (nDst, nSrc int, err error) {
	nDst, nSrc, err = l.Transformer.Transform(dst, src, atEOF)
	if at := bytes.IndexRune(dst[:nDst], utf8.RuneError); at >= 0 && !encodes(src[:nSrc], dst[:nDst]) {
		return at, nSrc, errInvalidUTF16
	}
	return nDst, nSrc, err
}

// encodes reports whether src ends with an exact encoding of text. If so, any U+FFFD in text was
// part of the input.
func encodes(src, text []byte) bool {
	for _, e := range []encoding.Encoding{
		encoding.Nop,
		unicode.UTF16(unicode.LittleEndian, unicode.IgnoreBOM),
		unicode.UTF16(unicode.BigEndian, unicode.IgnoreBOM),
	} {
		if encoded, err := e.NewEncoder().Bytes(text); err == nil && bytes.HasSuffix(src, encoded) {
			return true
		}
	}
	return false
}
