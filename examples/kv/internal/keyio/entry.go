// Package keyio reads and writes keys as text, for kv export, kv import, and their routes.
//
// The format has one JSON object per line. The key is in "key", or in base64 in "key_base64". The
// value is in "text", or in base64 in "value" as in all other JSON that kv prints. A value that
// expires has a time in "expires", or a duration in "ttl".
package keyio

import (
	"cmp"
	"encoding/base64"
	"encoding/json"
	"fmt"
	"strings"
	"time"
	"unicode"
	"unicode/utf8"
)

// Incomplete is the last line of an export that failed. A Reader rejects it.
const Incomplete = `{"error":"this export is incomplete"}` + "\n"

// Entry is a key with its value. At most one of Expires and TTL is set.
type Entry struct {
	Key     string
	Value   []byte
	Expires time.Time
	TTL     time.Duration // counted from the write
	Line    int           // where the entry begins in its input; 0 if it was not read from text
}

// Remaining returns the TTL for a write at the given time, or 0 if the value does not expire. It
// returns false if the value has expired.
func (e Entry) Remaining(now time.Time) (time.Duration, bool) {
	if e.Expires.IsZero() {
		return e.TTL, true
	}
	ttl := e.Expires.Sub(now.Truncate(time.Millisecond)) // the timestamp of a write is truncated too
	return ttl, ttl > 0
}

// Append appends the entry to b as one line.
func (e Entry) Append(b []byte) []byte {
	if isText(e.Key) && !strings.ContainsRune(e.Key, utf8.RuneError) { // see fields.entry
		b = appendText(append(b, `{"key":"`...), e.Key)
	} else {
		b = base64.StdEncoding.AppendEncode(append(b, `{"key_base64":"`...), []byte(e.Key))
	}
	if text := string(e.Value); isText(text) {
		b = appendText(append(b, `","text":"`...), text)
	} else {
		b = base64.StdEncoding.AppendEncode(append(b, `","value":"`...), e.Value)
	}
	switch {
	case !e.Expires.IsZero():
		b = e.Expires.UTC().AppendFormat(append(b, `","expires":"`...), time.RFC3339Nano)
	case e.TTL != 0:
		b = append(append(b, `","ttl":"`...), e.TTL.String()...)
	}
	return append(b, "\"}\n"...)
}

// DecodeExported decodes a line that a daemon has exported. Unlike a Reader, it does not apply the
// limits of an import, which the writes of a Go program bypass. The value is never nil.
func DecodeExported(line []byte) (Entry, error) {
	var f struct {
		Key       string    `json:"key"`
		KeyBase64 []byte    `json:"key_base64"`
		Text      string    `json:"text"`
		Value     []byte    `json:"value"`
		Expires   time.Time `json:"expires"`
	}
	if err := json.Unmarshal(line, &f); err != nil {
		return Entry{}, err
	}
	if f.Value == nil {
		f.Value = []byte(f.Text)
	}
	return Entry{Key: cmp.Or(f.Key, string(f.KeyBase64)), Value: f.Value, Expires: f.Expires}, nil
}

// isText reports whether s is valid UTF-8 with no control characters other than tabs and line ends.
func isText(s string) bool {
	return utf8.ValidString(s) && !strings.ContainsFunc(s, func(r rune) bool {
		return unicode.IsControl(r) && r != '\t' && r != '\n' && r != '\r'
	})
}

// appendText appends s as a JSON string without the quotes. s must satisfy isText. It escapes
// invisible characters that change how editors and terminals display text.
func appendText(b []byte, s string) []byte {
	for _, r := range s {
		switch {
		case r == '"' || r == '\\':
			b = append(b, '\\', byte(r))
		case r == '\t':
			b = append(b, `\t`...)
		case r == '\n':
			b = append(b, `\n`...)
		case r == '\r':
			b = append(b, `\r`...)
		case r >= utf8.RuneSelf && (r == '\ufeff' || unicode.In(r, unicode.Bidi_Control, unicode.Zl, unicode.Zp)):
			b = fmt.Appendf(b, `\u%04x`, r)
		default:
			b = utf8.AppendRune(b, r)
		}
	}
	return b
}
