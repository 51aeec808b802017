// Package parse parses addresses, durations, sizes, and lists in the forms that people type.
package parse

import (
	"strings"
	"unicode"
	"unicode/utf8"
)

// ListSeparators are the characters that separate the items of a list.
const ListSeparators = ", \t\r\n"

// List splits text at commas and white space, and ignores them at either end. Two commas in a
// row suggest an unset variable, so they yield an empty item for the caller to reject.
func List(text string) (items []string) {
	if text = strings.Trim(text, ListSeparators); text == "" {
		return nil
	}
	for part := range strings.SplitSeq(text, ",") {
		words := strings.Fields(part)
		if len(words) == 0 {
			words = []string{""}
		}
		items = append(items, words...)
	}
	return items
}

// Trim removes white space and byte order marks from both ends of s.
func Trim(s string) string {
	return strings.TrimFunc(s, func(r rune) bool { return unicode.IsSpace(r) || r == '\ufeff' })
}

// Unquote removes one pair of straight or typographic quotes around s.
func Unquote(s string) string {
	for _, q := range [][2]string{{`"`, `"`}, {`'`, `'`}, {"“", "”"}, {"‘", "’"}} {
		if rest, ok := strings.CutPrefix(s, q[0]); ok {
			if inner, ok := strings.CutSuffix(rest, q[1]); ok {
				return inner
			}
		}
	}
	return s
}

// HashToken returns the token in text that looks like a comment. Generated tokens can start with #,
// so where a token is expected, one such word is a token. A real comment may follow it.
func HashToken(text string) (token string, ok bool) {
	words := strings.Fields(text)
	if len(words) == 0 || strings.Trim(words[0], "#") == "" || len(words) > 1 && words[1][0] != '#' {
		return "", false
	}
	return words[0], true
}

// IsPrintable reports whether s is valid UTF-8 with only printable characters.
func IsPrintable(s string) bool {
	return utf8.ValidString(s) && !strings.ContainsFunc(s, func(r rune) bool { return !unicode.IsPrint(r) })
}
