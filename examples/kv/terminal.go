package main

import (
	"fmt"
	"io"
	"os"
	"strconv"
	"strings"
	"unicode"
	"unicode/utf8"

	"golang.org/x/term"
)

// isTerminal reports whether w is a terminal.
func isTerminal(w io.Writer) bool {
	file, ok := w.(*os.File)
	return ok && term.IsTerminal(int(file.Fd()))
}

// isControl reports whether r can command a terminal or change how it lays out other text. That
// includes C0, DEL, C1, and the bidirectional controls, but not newlines and tabs.
func isControl(r rune) bool {
	return r != '\n' && r != '\t' && unicode.In(r, unicode.Cc, unicode.Bidi_Control, unicode.Zl, unicode.Zp)
}

// escapeText replaces control characters and invalid UTF-8 with Go escapes such as \x1b.
func escapeText(text string) string {
	var b strings.Builder
	for text != "" {
		r, size := utf8.DecodeRuneInString(text)
		char := text[:size]
		if isControl(r) || r == utf8.RuneError && size == 1 {
			char = strings.Trim(strconv.Quote(char), `"`)
		}
		b.WriteString(char)
		text = text[size:]
	}
	return b.String()
}

// escapeJSON replaces control characters in valid JSON with escapes, and invalid UTF-8 with U+FFFD.
// The result decodes to the same value. Package json escapes only some control characters.
func escapeJSON(text string) string {
	var b strings.Builder
	for _, r := range text {
		switch {
		case r == '\r': // JSON allows it only as white space
		case isControl(r):
			fmt.Fprintf(&b, `\u%04x`, r)
		default:
			b.WriteRune(r)
		}
	}
	return b.String()
}

// report prints an error or a warning. It may quote a server or a file, so it is always escaped.
func report(stderr io.Writer, format string, args ...any) {
	fmt.Fprintln(stderr, escapeText(fmt.Sprintf(format, args...)))
}
