package original

import (
	"bytes"
	"encoding"
	"encoding/binary"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"iter"
	"maps"
	"reflect"
	"slices"
	"strconv"
	"strings"
	"unicode/utf16"
	"unicode/utf8"
)

// A list is the unread part of a valid JSON array or object. Reading it allocates nothing, so the
// number of elements in a peer's line has no effect on memory. A jsontext.Decoder would allocate
// for every list, and validate the text again.
type list []byte

// elements returns the elements of a valid, compact JSON array. It is empty for any other value.
func elements(array []byte) list {
	if len(array) == 0 || array[0] != '[' {
		return nil
	}
	return array[1:]
}

// next returns the next element, or nil at the end. In an object, keys and values alternate.
func (l *list) next() json.RawMessage {
	b, depth := *l, 0
	*l = nil
	for i := 0; i < len(b); i++ {
		switch c := b[i]; {
		case c == '"':
			for i++; b[i] != '"'; i++ {
				if b[i] == '\\' {
					i++
				}
			}
		case c == '[' || c == '{':
			depth++
		case depth > 0 && (c == ']' || c == '}'):
			depth--
		case depth == 0 && (c == ',' || c == ':'):
			*l = b[i+1:]
			return json.RawMessage(b[:i])
		case i > 0 && (c == ']' || c == '}'):
			return json.RawMessage(b[:i])
		}
	}
	return nil
}

// members returns an iterator over the keys, still quoted, and the values of a valid JSON object.
// It is empty for any other value.
func members(object []byte) iter.Seq2[json.RawMessage, json.RawMessage] {
	return func(yield func(key, value json.RawMessage) bool) {
		object := bytes.TrimSpace(object)
		if len(object) == 0 || object[0] != '{' {
			return
		}
		for l := list(object[1:]); ; {
			key, value := l.next(), l.next()
			if value == nil || !yield(bytes.TrimSpace(key), bytes.TrimSpace(value)) {
				return
			}
		}
	}
}

// countMembers returns how many members [members] yields.
func countMembers(object []byte) (n int) {
	for range members(object) {
		n++
	}
	return n
}

// A JavaScript string is a sequence of UTF-16 code units, so it can hold a lone surrogate, which
// UTF-8 cannot express. Packages encoding/json and jsontext reject those, and invalid bytes, or
// replace them with U+FFFD. That would merge distinct names, so this package decodes and encodes
// names itself. It represents a lone surrogate by the three bytes that UTF-8 would use if it
// allowed surrogates, as WTF-8 does.

// escapeLen is the length of an escape such as \u00e9.
const escapeLen = 6

var errInvalidText = errors.New("text is not valid UTF-8")

// decodeEscape decodes the \u escape, or the escaped surrogate pair, at the start of b. The size is
// 0 if there is none.
func decodeEscape(b []byte) (r rune, size int) {
	r, size = decodeUnit(b)
	if utf16.IsSurrogate(r) {
		low, _ := decodeUnit(b[size:])
		if pair := utf16.DecodeRune(r, low); pair != utf8.RuneError {
			return pair, 2 * escapeLen
		}
	}
	return r, size
}

func decodeUnit(b []byte) (r rune, size int) {
	if len(b) < escapeLen || b[0] != '\\' || b[1] != 'u' {
		return 0, 0
	}
	var unit [2]byte
	if _, err := hex.Decode(unit[:], b[2:escapeLen]); err != nil {
		return 0, 0
	}
	return rune(binary.BigEndian.Uint16(unit[:])), escapeLen
}

// appendEscape appends the JSON escape of a character or a lone surrogate.
func appendEscape(b []byte, r rune) []byte {
	if high, low := utf16.EncodeRune(r); high != utf8.RuneError {
		return appendEscape(appendEscape(b, high), low)
	}
	return hex.AppendEncode(append(b, '\\', 'u'), []byte{byte(r >> 8), byte(r)})
}

// appendASCII appends JSON with every non-ASCII character escaped. The npm module decodes each chunk
// of a stream separately, which destroys a UTF-8 character that spans two chunks.
func appendASCII(b, line []byte) []byte {
	for len(line) > 0 {
		r, size := utf8.DecodeRune(line)
		line = line[size:]
		if r < utf8.RuneSelf {
			b = append(b, byte(r))
		} else {
			b = appendEscape(b, r)
		}
	}
	return b
}

// unescape reverses appendASCII in place, so that escaping does not count toward size limits. Lone
// surrogates stay escaped. The JSON may be incomplete.
func unescape(line []byte) []byte {
	if !bytes.Contains(line, []byte(`\u`)) {
		return line
	}
	out := line[:0]
	for len(line) > 0 {
		r, size := decodeEscape(line)
		switch {
		case r >= utf8.RuneSelf && !utf16.IsSurrogate(r):
			out = utf8.AppendRune(out, r)
		case line[0] == '\\' && len(line) > 1:
			out, size = append(out, line[:2]...), 2
		default:
			out, size = append(out, line[0]), 1
		}
		line = line[size:]
	}
	return out
}

// unquote decodes a valid JSON string, and preserves lone surrogates.
func unquote(b []byte) string {
	in := b[1 : len(b)-1]
	valid := utf8.Valid(in)
	if valid && bytes.IndexByte(in, '\\') < 0 {
		return string(in)
	}
	var out strings.Builder
	if valid {
		out.Grow(len(in))
	} else {
		out.Grow(len(in) * utf8.RuneLen(utf8.RuneError)) // each invalid byte becomes U+FFFD
	}
	for len(in) > 0 {
		r, size := utf8.DecodeRune(in)
		if r == '\\' {
			r, size = decodeEscape(in)
			if size == 0 {
				r, size = rune("\"\\/\b\f\n\r\t"[bytes.IndexByte([]byte(`"\/bfnrt`), in[1])]), 2
			}
		}
		in = in[size:]
		if utf16.IsSurrogate(r) {
			out.Write([]byte{0xed, 0x80 | byte(r>>6)&0x3f, 0x80 | byte(r)&0x3f})
		} else {
			out.WriteRune(r)
		}
	}
	return out.String()
}

// units returns a name's UTF-16 code units.
func units(name string) []uint16 {
	all := make([]uint16, 0, len(name))
	for len(name) > 0 {
		r, size := utf8.DecodeRuneInString(name)
		if len(name) >= 3 && name[0] == 0xed && name[1]&0xe0 == 0xa0 && name[2]&0xc0 == 0x80 {
			all, size = append(all, 0xd000|uint16(name[1]&0x3f)<<6|uint16(name[2]&0x3f)), 3
		} else {
			all = utf16.AppendRune(all, r)
		}
		name = name[size:]
	}
	return all
}

// quote encodes a name as a JSON string. It fails unless unquote would return the same name.
func quote(name string) (json.RawMessage, error) {
	if utf8.ValidString(name) {
		return encode(name)
	}
	b := []byte{'"'}
	for _, unit := range units(name) {
		b = appendEscape(b, rune(unit))
	}
	b = append(b, '"')
	if unquote(b) != name {
		return nil, fmt.Errorf("the name %.80q: %w", name, errInvalidText)
	}
	return b, nil
}

// encodeObject encodes a map whose keys are names. The keys are sorted, as encoding/json sorts them.
func encodeObject[V any](m map[string]V) (json.RawMessage, error) {
	b := []byte{'{'}
	for i, name := range slices.Sorted(maps.Keys(m)) {
		key, err := quote(name)
		if err != nil {
			return nil, err
		}
		value, err := encodeValue(m[name])
		if err != nil {
			return nil, err
		}
		if i > 0 {
			b = append(b, ',')
		}
		b = append(append(append(b, key...), ':'), value...)
	}
	return append(b, '}'), nil
}

// encodeValue is like encode, but fails instead of replacing invalid UTF-8 with U+FFFD.
func encodeValue(v any) ([]byte, error) {
	b, err := encode(v)
	if err != nil {
		return nil, err
	}
	replaced := bytes.Contains(b, []byte(`\ufffd`)) || bytes.ContainsRune(b, utf8.RuneError)
	if !utf8.Valid(b) || (replaced && hasInvalidText(reflect.ValueOf(v), 0)) {
		return nil, fmt.Errorf("a value's %w; use a []byte for binary data", errInvalidText)
	}
	return b, nil
}

// maxDepth stops hasInvalidText in a cycle through fields that encoding/json omits.
const maxDepth = 1000

// hasInvalidText reports whether a string that encoding/json takes from v is invalid UTF-8.
func hasInvalidText(v reflect.Value, depth int) bool {
	isNil := (v.Kind() == reflect.Pointer || v.Kind() == reflect.Interface) && v.IsNil()
	if !v.IsValid() || depth > maxDepth || isNil {
		return false
	}
	if v.CanInterface() {
		self := v
		if v.CanAddr() && v.Kind() != reflect.Pointer && v.Kind() != reflect.Interface {
			self = v.Addr()
		}
		switch m := self.Interface().(type) {
		case json.Marshaler:
			return false // its output is used as it is
		case encoding.TextMarshaler:
			if v.Kind() != reflect.Interface {
				b, _ := m.MarshalText() // it has succeeded before
				return !utf8.Valid(b)
			}
		}
	}
	invalid := false
	switch v.Kind() {
	case reflect.String:
		return !utf8.ValidString(v.String())
	case reflect.Pointer, reflect.Interface:
		return hasInvalidText(v.Elem(), depth+1)
	case reflect.Slice, reflect.Array:
		for i := 0; i < v.Len() && !invalid; i++ {
			invalid = hasInvalidText(v.Index(i), depth+1)
		}
	case reflect.Map:
		for it := v.MapRange(); !invalid && it.Next(); {
			invalid = hasInvalidText(it.Key(), depth+1) || hasInvalidText(it.Value(), depth+1)
		}
	case reflect.Struct:
		for i := 0; i < v.NumField() && !invalid; i++ {
			f := v.Type().Field(i)
			invalid = (f.IsExported() || f.Anonymous) && f.Tag.Get("json") != "-" && hasInvalidText(v.Field(i), depth+1)
		}
	default:
	}
	return invalid
}

// encode is like json.Marshal, but does not escape <, >, and &.
func encode(v any) ([]byte, error) {
	var b bytes.Buffer
	e := json.NewEncoder(&b)
	e.SetEscapeHTML(false)
	if err := e.Encode(v); err != nil {
		return nil, err
	}
	return bytes.TrimSuffix(b.Bytes(), []byte("\n")), nil
}

func isNull(b []byte) bool { return string(b) == "null" }

// parseNumber decodes a valid JSON value, and reports whether it is a number that a float64 can hold.
func parseNumber(b json.RawMessage) (float64, bool) {
	if b[0] != '-' && (b[0] < '0' || b[0] > '9') {
		return 0, false // ParseFloat would copy the value into its error
	}
	f, err := strconv.ParseFloat(string(b), 64)
	return f, err == nil
}

// compareStrings orders strings as JavaScript does: by their UTF-16 code units.
func compareStrings(a, b string) int {
	if a == b {
		return 0
	}
	i := 0
	for i < len(a) && i < len(b) && a[i] == b[i] {
		i++
	}
	for i > 0 && i < len(a) && !utf8.RuneStart(a[i]) {
		i--
	}
	// The first character that differs decides, or the next one if the first is a lone surrogate.
	end := i + 2*utf8.UTFMax
	return slices.Compare(units(a[i:min(end, len(a))]), units(b[i:min(end, len(b))]))
}
