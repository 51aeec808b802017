package main

import (
	"encoding/json"
	"strings"
	"testing"
)

func TestEscapeText(t *testing.T) {
	const harmless = "a \"b\" \\ ключ\tשלום 👩\u200d💻 \ufffd\n"
	for text, want := range map[string]string{
		harmless:                               harmless,
		"\x1b[31m\x00\a\b\r\x7f":               `\x1b[31m\x00\a\b\r\x7f`,
		"\u009b\u0085":                         `\u009b\u0085`,
		"\x9b\xff\xe2\x80":                     `\x9b\xff\xe2\x80`,
		"\u202e\u2066\u200f\u061c\u2028\u2029": `\u202e\u2066\u200f\u061c\u2028\u2029`,
	} {
		if got := escapeText(text); got != want {
			t.Errorf("escapeText(%q) = %q, want %q", text, got, want)
		}
	}
}

func TestEscapeJSONKeepsTheValue(t *testing.T) {
	const want = "\x7f\u009b\u202e\\ ключ"
	text, _ := json.Marshal(want)
	escaped := escapeJSON(string(text) + "\r\n")
	var got string
	if err := json.Unmarshal([]byte(escaped), &got); err != nil || got != want || strings.ContainsFunc(escaped, isControl) {
		t.Errorf("escapeJSON(%q) = %q, which decodes to %q, %v", text, escaped, got, err)
	}
}
