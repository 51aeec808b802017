package keyio_test

import (
	"encoding/binary"
	"fmt"
	"strings"
	"testing"
	"testing/iotest"
	"time"
	"unicode/utf16"

	"github.com/insecure-scuttlebutt/scuttlebutt/examples/kv/internal/api"
	"github.com/insecure-scuttlebutt/scuttlebutt/examples/kv/internal/keyio"
)

// readAll returns the entries of an input in the format of an export.
func readAll(input string) (string, error) {
	var out []byte
	for e, err := range keyio.NewReader(iotest.HalfReader(strings.NewReader(input))).All() {
		if err != nil {
			return string(out), err
		}
		out = e.Append(out)
	}
	return string(out), nil
}

func toUTF16(s string, order binary.AppendByteOrder) string {
	var b []byte
	for _, unit := range utf16.Encode([]rune(s)) {
		b = order.AppendUint16(b, unit)
	}
	return string(b)
}

func TestExpiryFormats(t *testing.T) {
	line := func(expires string) string { return `{"key":"k","text":"","expires":"` + expires + "\"}\n" }
	want := line("2020-01-02T15:04:05Z")
	for _, text := range []string{
		"2020-01-02T15:04:05Z", "2020-01-02t15:04:05z", "2020-01-02 15:04:05 UTC", "2020-01-02 16:04:05.000+01:00",
		"2020-01-02T20:34:05+0530", "2020-01-02 07:04:05-08", "2020-01-02 14:34:05 -0030", "2020-01-02T15:04:05,000+00:00",
	} {
		if got, err := readAll(line(text)); err != nil || got != want {
			t.Errorf("%s: got %q, %v; want %q", text, got, err, want)
		}
	}
	for _, text := range []string{
		"", "2020-01-02", "2020-01-02 15:04:05", "2020-01-02 15:04:05 CST", "2020-01-02 15:04:05+530",
		"2020-01-02 15:04:05+01:", "2020-01-02 15:04:05+9900", "2020-02-30 15:04:05Z", "01-02-2020 15:04:05Z",
	} {
		if got, err := readAll(line(text)); err == nil || !strings.Contains(err.Error(), "with a zone") {
			t.Errorf("%s: got %q, %v; want an error that gives the format", text, got, err)
		}
	}
}

func TestFormatsAndEncodings(t *testing.T) {
	const want = `{"key":"é😀}","text":"a\n"}` + "\n" + `{"key":"dir/","text":""}` + "\n"
	for _, tt := range []struct{ input, want string }{
		{"", ""},
		{"[ ]\n", ""},
		{want, want},
		{"{\n  \"key\": \"é😀}\",\n  \"text\": \"a\\n\"\n}\n{\n\t\"key\":\n\"dir/\",\"text\": \"\"\n}\n", want},
		{strings.ReplaceAll(want, "\n", "\r"), want},
		{`{"key":"k","text":"` + "\ufffd\"}", `{"key":"k","text":"` + "\ufffd\"}\n"},
		{`[{"key":"é😀}","flags":0,"value":"YQo="}]` + "\n" + `[{"key":"dir/","value":null}]`, want},
		{`{"key":"\u00e9\ud83d\ude00}","value":"YQo="}` + "\n" + ` { "value" : "" , "key" : "dir\/" }` + "\n", want},
		{"[\n\t{\n\t\t\"key\": \"é😀}\",\n\t\t\"flags\": 18446744073709551615,\n\t\t\"value\": \"YQo=\"\n\t},\n" +
			`{"key":"dir/","flags":0,"value":null,"namespace":"default","partition":"default"}]` + "\n", want},
	} {
		crlf := strings.ReplaceAll(tt.input, "\n", "\r\n")
		for _, text := range []string{tt.input, crlf, strings.TrimSpace(tt.input), "\n" + strings.ReplaceAll(tt.input, "\n", "\n \t\n")} {
			marked := "\ufeff" + text
			for _, input := range []string{text, marked, toUTF16(marked, binary.LittleEndian), toUTF16(marked, binary.BigEndian)} {
				if got, err := readAll(input); err != nil || got != tt.want {
					t.Errorf("read %q = %q, %v; want %q", input, got, err, tt.want)
				}
			}
		}
	}
}

func TestBadInput(t *testing.T) {
	const good = `{"key":"k","text":"v"}`
	check := func(input, want string) {
		t.Helper()
		got, err := readAll(input)
		if got != good+"\n" || err == nil || !strings.HasPrefix(err.Error(), "line 3: ") || !strings.Contains(err.Error(), want) {
			t.Errorf("read %.100q = %.100q, %v; want one entry, and an error for line 3 with %q", input, got, err, want)
		}
	}
	for line, want := range map[string]string{
		`k v`:                              "want a JSON object",
		`{"key":"k","text":"v"`:            "invalid JSON",
		`"k"`:                              "want a JSON object",
		"\ufeff" + good:                    "byte order mark inside",
		toUTF16(good, binary.LittleEndian): "mixes encodings",
		toUTF16("\ufeff"+good, binary.LittleEndian): "mixes encodings",
		`{"key":"k","text":"","ttl":null}`:          "want a string",
		`{"key":"k"}`:                               "-values",
		`{"text":"v"}`:                              `"key" is missing`,
		`{"Key":"k","text":"v"}`:                    `unknown field "Key"`,
		`{"key":"k","text":"v","flags":1}`:          `unknown field "flags"`,
		`{"key":"k","key":"l","text":"v"}`:          "twice",
		`{"key":"k","text":"v","value":""}`:         "both",
		`{"key":"k","text":1}`:                      "want a string",
		`{"key":"k","value":null}`:                  "want a string",
		`{"key":"k","value":"hello"}`:               `put plain text in "text"`,
		`{"key":"","text":"v"}`:                     "got 0",
		`{"key":"k","text":"\ud800"}`:               "surrogate",
		`{"key":"\udc00\ud800","text":""}`:          "surrogate",
		"{\"key\":\"k\",\"text\":\"\xff\"}":         "invalid UTF-8",
		`{"key":"\ufffd","value":""}`:               "U+FFFD",
		`{"key":"k","text":"","ttl":"0s"}`:          `"ttl"`,
		`{"key":"k","text":"","expires":"soon"}`:    `"expires"`,
		keyio.Incomplete:                            "keys are missing",

		`{"key":"k","text":"` + strings.Repeat("v", api.MaxValue+1) + `"}`: "got 524289",
		`{"key":"` + strings.Repeat("v", 9*api.MaxValue):                   "longer than",
	} {
		check(good+"\n\n"+line, want)
	}
	for rest, want := range map[string]string{
		"{\n\"key\":\"k\",\n\"text\":\"v\"\n":        "invalid JSON",
		"{\n\"key\":\"k\",\n\"text\":\"v\"\n" + good: "invalid JSON",
		"{\n\"key\":\"k\",\n\"text\":\"v\n\"}":       "invalid JSON",
		"{\n\"key\":\"k\",\n\"key\":\"l\"\n}":        "twice",
		"{" + strings.Repeat("\n", 9*api.MaxValue):   "longer than",
	} {
		check("{\"key\":\"k\",\n\"text\":\"v\"}\n"+rest, want)
	}
	check("\n\n"+good+",\n"+good, "invalid JSON")
	for rest, want := range map[string]string{
		``:                                 "closing } or ]",
		`,{"key":"k`:                       "closing } or ]",
		`,]`:                               "invalid JSON",
		good:                               "expecting ',' or ']'",
		`]]`:                               "invalid JSON",
		`,[]]`:                             "want a JSON object",
		`,{"key":{}}]`:                     "want a string",
		`,{"key":"k"}]`:                    "-values",
		`,{"key":"k","value":"Xk7QP2mW"}]`: "plain text or base64",
		`,{"key":"k","value":"hello"}]`:    "plain text or base64",
		`,{"flags":"1"}]`:                  "unsigned integer",
		`,{"flags":-1}]`:                   "unsigned integer",
		`,{"key":"k","value":"","namespace":"other"}]`: "could collide",
	} {
		check("[{\"key\":\"k\",\n\"text\":\"v\"}\n"+rest, want)
	}
	for _, rest := range []string{"{", "\x00\xd8", "\x00\xd8a\x00", "\x00\xdca\x00"} {
		check(toUTF16("\ufeff"+good+"\n\n", binary.LittleEndian)+rest, "invalid UTF-16")
		inValue := toUTF16("\ufeff"+good+"\n\n"+`{"key":"k","text":"`, binary.LittleEndian)
		check(inValue+rest+toUTF16(`"}`, binary.LittleEndian), "invalid UTF-16")
	}
	check(toUTF16("\ufeff"+good+"\n\n", binary.LittleEndian)+good+"\r\n", "mixes encodings")

	for _, order := range []binary.AppendByteOrder{binary.LittleEndian, binary.BigEndian} {
		got, err := readAll(toUTF16(good, order))
		if got != "" || err == nil || !strings.Contains(err.Error(), "UTF-16 without a byte order mark") {
			t.Errorf("read %v without a byte order mark = %q, %v; want an error that says so", order, got, err)
		}
	}
}

// Each entry has the line on which it begins, however far the decoder has read ahead.
func TestLineNumbers(t *testing.T) {
	const count, entry = 1000, "{\n\"key\": \"k\", \"text\": \"\\n\"\n}"
	for _, input := range []string{
		strings.Repeat("\n"+entry, count),
		"[\n" + strings.Repeat(entry+",\n", count-1) + entry + "]",
	} {
		want := 2
		for e, err := range keyio.NewReader(strings.NewReader(input)).All() {
			if err != nil || e.Line != want {
				t.Fatalf("read %.40q: got line %d, %v; want line %d", input, e.Line, err, want)
			}
			want += 3
		}
		if want != 2+3*count {
			t.Errorf("read %.40q: ended before line %d, want %d entries", input, want, count)
		}
	}
}

func TestLargestEntry(t *testing.T) {
	input := fmt.Sprintf(`{"key":"%s","text":"%s"}`, strings.Repeat(`\u0000`, api.MaxKey), strings.Repeat(`\u0000`, api.MaxValue))
	want := keyio.Entry{Key: string(make([]byte, api.MaxKey)), Value: make([]byte, api.MaxValue)}.Append(nil)
	if got, err := readAll(input); err != nil || got != string(want) {
		t.Errorf("got %d bytes, %v; want %d", len(got), err, len(want))
	}
}

// Any key and value survive exactly, and no input causes a panic.
func FuzzEntry(f *testing.F) {
	for _, s := range []string{"k", "\x00", "\xff", "\ufffd", "\xed\xa0\x80", "\ufeff\u2028\u202e\u0085", "\"\\ud800\r\n\t", `[{"key":"\\","flags":1,"value":null}]`} {
		f.Add(s, []byte(s))
	}
	f.Fuzz(func(t *testing.T, key string, value []byte) {
		_, _ = readAll(string(value))
		if key == "" || len(key) > api.MaxKey || len(value) > api.MaxValue {
			return
		}
		expires := time.UnixMilli(1234567890123)
		line, n := string(keyio.Entry{Key: key, Value: value, Expires: expires}.Append(nil)), 0
		for e, err := range keyio.NewReader(strings.NewReader(line)).All() {
			if n++; err != nil || e.Key != key || string(e.Value) != string(value) || !e.Expires.Equal(expires) {
				t.Errorf("read %q = %+v, %v; want %q, %q", line, e, err, key, value)
			}
		}
		if n != 1 {
			t.Errorf("read %q = %d entries, want 1", line, n)
		}
	})
}
