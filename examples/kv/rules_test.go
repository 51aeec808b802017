package main

import (
	"maps"
	"strings"
	"testing"
	"unicode/utf16"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/textfile"
)

// asUTF16 encodes text as Windows PowerShell saves it.
func asUTF16(text string) string {
	b := []byte{0xff, 0xfe}
	for _, u := range utf16.Encode([]rune(text)) {
		b = append(b, byte(u), byte(u>>8))
	}
	return string(b)
}

func TestParseRules(t *testing.T) {
	writes := func(token string) rules { return rules{tokenSubject(token): roleWrite} }
	for _, tt := range []struct {
		text string
		want rules
		err  string
	}{
		{"", nil, ""},
		{"# write token s3cret\n\n", nil, ""},
		{"write token s3cret", writes("s3cret"), ""},
		{"\ufeff  write\ttoken\u00a0s3cret \r\n", writes("s3cret"), ""},
		{asUTF16("# é\r\nwrite token s3cret\r\n"), writes("s3cret"), ""},
		{"write token s3cret   # deploys\n", writes("s3cret"), ""},
		{"WRITE Token S3cret", writes("S3cret"), ""},
		{`write token "s3cret"`, writes("s3cret"), ""},
		{`write token 's3cret' # it's quoted`, writes("s3cret"), ""},
		{"write token “s3cret”", writes("s3cret"), ""},
		{`write token "s3cret`, writes(`"s3cret`), ""},
		{"write token s3cret#1", writes("s3cret#1"), ""},
		{"write token #s3cret", writes("#s3cret"), ""},
		{"write token #s3cret # deploys", writes("#s3cret"), ""},
		{"write token s3cret\nwrite token s3cret", writes("s3cret"), ""},
		{"read token s3cret\nwrite token s3cret", writes("s3cret"), ""},
		{"read cert Web.Example\nwrite cert spiffe://x/A", rules{{name: "web.example"}: roleRead, {name: "spiffe://x/A"}: roleWrite}, ""},

		{"write token s3cret\nread token s3cret", rules{tokenSubject("s3cret"): roleRead}, "f: line 2: this client gets the read role here, but the write role on line 1"},
		{"\nwrit token x\nwrite token s3cret", writes("s3cret"), "f: line 2: the first word"},
		{"write s3cret token", nil, "f: line 1: the second word"},
		{"s3cret\ns3cret", nil, "the first of 2 invalid lines"},
		{"write token #", nil, "got 2 words"},
		{"write token # s3cret", nil, "got 2 words"},
		{"write token #s3cret was removed", nil, "got 2 words"},
		{`write token "s3cret s3cret"`, nil, "got 4 words"},
		{`write token ""`, nil, "is empty"},
		{"write token s3cret\x00", nil, "f: line 1: found a NUL byte"},
	} {
		got, err := parseRules(textfile.File{Name: "f", Data: []byte(tt.text)}, true)
		if !maps.Equal(got, tt.want) || !errorHas(err, tt.err) || errorHas(err, "s3cret") {
			t.Errorf("parseRules(%q) = %v, %v; want %v, %q", tt.text, got, err, tt.want, tt.err)
		}
	}
}

// errorHas reports whether err contains want, or is nil if want is empty.
func errorHas(err error, want string) bool {
	if err == nil || want == "" {
		return err == nil && want == ""
	}
	return strings.Contains(err.Error(), want)
}
