package transport

import (
	"fmt"
	"io"
	"log/slog"
)

// A Key is a shared secret. Any []byte can be assigned to it, and it to a []byte. Packages fmt and
// log/slog print it as [redacted], or as [] if it is empty. To see its bytes, convert it to []byte.
//
// Encoders such as encoding/json write its bytes. So does package fmt where it calls no methods:
// behind an unexported field, and in its report of a wrong verb, such as %s for a nested pointer.
type Key []byte

// String returns "[redacted]", or "[]" if k is empty.
func (k Key) String() string {
	if len(k) == 0 {
		return "[]"
	}
	return "[redacted]"
}

// Format prints the result of String for every verb.
func (k Key) Format(f fmt.State, _ rune) { _, _ = io.WriteString(f, k.String()) }

// LogValue returns the result of String.
func (k Key) LogValue() slog.Value { return slog.StringValue(k.String()) }

// Keys is a list of shared secrets. Any [][]byte can be assigned to it, and it to a [][]byte. It
// prints each element as a [Key].
type Keys [][]byte

// String describes the list without showing a key.
func (l Keys) String() string {
	keys := make([]Key, len(l))
	for i, key := range l {
		keys[i] = key
	}
	return fmt.Sprint(keys)
}

// Format prints the result of String for every verb.
func (l Keys) Format(f fmt.State, _ rune) { _, _ = io.WriteString(f, l.String()) }

// LogValue returns the result of String.
func (l Keys) LogValue() slog.Value { return slog.StringValue(l.String()) }
