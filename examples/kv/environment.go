package main

import (
	"fmt"
	"os"
	"strings"
	"unicode"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/textfile"
)

// getenv returns an environment variable without the byte order mark, white space, and quotes that
// surround it when it was set from a file.
func getenv(name string) string { return unquote(trim(os.Getenv(name))) }

func trim(s string) string {
	return strings.TrimFunc(s, func(r rune) bool { return unicode.IsSpace(r) || r == '\ufeff' })
}

// unquote removes one pair of straight or typographic quotes around s.
func unquote(s string) string {
	for _, q := range [][2]string{{`"`, `"`}, {`'`, `'`}, {"“", "”"}, {"‘", "’"}} {
		if rest, ok := strings.CutPrefix(s, q[0]); ok {
			if inner, ok := strings.CutSuffix(rest, q[1]); ok {
				return inner
			}
		}
	}
	return s
}

// parseToken returns the token in the value of KV_TOKEN, or "" if there is none. The value may be the
// whole contents of a token file, with comments. Errors never show the token.
func parseToken(value string) (string, error) {
	// A shell drops the NUL bytes of UTF-16, which leaves ASCII after the byte order mark.
	value = strings.TrimPrefix(strings.TrimPrefix(value, "\xff\xfe"), "\xfe\xff")
	file := textfile.File{Name: envToken, Data: []byte(value)}
	lines, err := file.Lines()
	if err != nil {
		return "", err
	}
	if len(lines) == 0 {
		token, ok := hashToken(trim(value))
		if !ok && trim(value) != "" {
			return "", fmt.Errorf("%s: found only a comment, want a token", envToken)
		}
		return token, nil
	}
	switch first := lines[0]; {
	case len(lines) > 1:
		return "", file.Errorf(lines[1].Number, "found a second token, want only one")
	case strings.ContainsFunc(first.Text, func(r rune) bool { return unicode.IsSpace(r) || unicode.IsControl(r) }):
		return "", file.Errorf(first.Number, "found a space or a control character; want only the token, without a role or the word Bearer")
	default:
		return unquote(first.Text), nil
	}
}
