package original

import (
	"bytes"
	"encoding/json"
	"errors"
	"reflect"
	"slices"
	"testing"
	"unicode/utf8"
)

func TestCompareStringsFollowsUTF16(t *testing.T) {
	parts := []string{"", "a", "é", "ê", `\ud83d`, `\ude00`, "😀", "😁", `\uffff`}
	var names []string
	for _, a := range parts {
		for _, b := range parts {
			names = append(names, unquote([]byte(`"`+a+b+`"`)), unquote([]byte(`"`+a+b+`😀😀a"`)))
		}
	}
	for _, a := range names {
		for _, b := range names {
			if got, want := compareStrings(a, b), slices.Compare(units(a), units(b)); got != want {
				t.Errorf("compareStrings(%q, %q) = %d, want %d", a, b, got, want)
			}
		}
	}
}

// FuzzUpdate checks that a peer's line is either rejected or decoded as encoding/json decodes it,
// and that no value written by another node causes a panic.
func FuzzUpdate(f *testing.F) {
	for _, line := range []string{
		`[["k",{"a":[1,"]"]}],1795359957870.001,"A"]`, `[["k\"\\",null],1,"\u00e9","signature"]`, "[ [1 , 2 ], -1e3 , \"X\" ]\r", `[ ["a \" b\\" , 1] , 1, "X"]`, `[]`, `[[]]`, `{"id":1}`, `"`, `[ ]`, `[1,2,"]`,
		`[["\ud83d",{"\ud83d\ude00":"\\u00e9"}],1,"\ude00\ud83d\n"]`,
	} {
		f.Add([]byte(line))
	}
	f.Fuzz(func(t *testing.T, line []byte) {
		for _, s := range []scope{mapScope, eventScope, rowScope} {
			if u, err := parse(line); err == nil {
				_, _, _ = s(u)
			}
		}
		u, err := parsePeerLine(line)
		if err != nil {
			return
		}
		var want bytes.Buffer
		if err := json.Compact(&want, line); err != nil || !bytes.Equal(compact(line), want.Bytes()) {
			t.Errorf("compact(%q) = %q, want %q, %v", line, compact(line), want.Bytes(), err)
		}
		var sent, kept, forwarded any
		if json.Unmarshal(line, &sent) == nil {
			err := errors.Join(json.Unmarshal(u.line, &kept), json.Unmarshal(appendASCII(nil, u.line), &forwarded))
			if err != nil || !reflect.DeepEqual(kept, sent) || !reflect.DeepEqual(forwarded, sent) {
				t.Errorf("%q is kept as %q and forwarded as %q (%v)", line, kept, forwarded, err)
			}
		}
		if quoted, err := quote(u.source); err != nil || unquote(quoted) != u.source {
			t.Errorf("the source %q is written as %s (%v)", u.source, quoted, err)
		}
		var parts []json.RawMessage
		var time float64
		var source string
		if err := json.Unmarshal(u.line, &parts); err != nil {
			t.Fatalf("%q was accepted, but encoding/json rejects it: %v", line, err)
		}
		if json.Unmarshal(parts[1], &time) != nil || json.Unmarshal(parts[2], &source) != nil || string(parts[0]) != string(u.change) || time != u.time || utf8.ValidString(u.source) && source != u.source {
			t.Errorf("%q: got change %s, time %v, and source %q, which differ from encoding/json", line, u.change, u.time, u.source)
		}
	})
}
