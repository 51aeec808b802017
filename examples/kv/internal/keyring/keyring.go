// Package keyring parses the gossip encryption keys of -key and -key-file.
package keyring

import (
	"bytes"
	"encoding/base64"
	"encoding/hex"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"unicode"
	"unicode/utf8"

	"github.com/insecure-scuttlebutt/scuttlebutt/examples/kv/internal/parse"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/textfile"
)

const (
	Plain       = "plain"  // stands for no encryption in a list of keys
	MaxFileSize = 64 << 10 // bytes

	hexDigits = "0123456789abcdefABCDEF"
	maxTypos  = 4  // text with at most this many other characters is taken for mistyped hex
	xxdWidth  = 60 // xxd -p wraps its output after this many digits
)

// Parse parses a list of keys. Errors never show any part of a key.
func Parse(texts []string) ([][]byte, error) {
	var keys [][]byte
	for i, text := range texts {
		key, err := parseKey(parse.Trim(text))
		if err != nil && len(texts) > 1 {
			err = fmt.Errorf("key %d: %w", i+1, err)
		}
		if err != nil {
			return nil, err
		}
		keys = append(keys, key)
	}
	return keys, nil
}

// parseKey parses one key, which is nil for the word plain.
func parseKey(text string) ([]byte, error) {
	text = parse.Unquote(text)
	switch {
	case strings.EqualFold(text, Plain):
		return nil, nil
	case text == "":
		return nil, errors.New("0 bytes: the key is empty, or there is an extra comma")
	case strings.ContainsFunc(text, unicode.IsSpace):
		return nil, errors.New("found white space; separate keys with commas")
	}
	key, form, err := decodeKey(text)
	if err != nil {
		return nil, err
	}
	if !isKeySize(len(key)) {
		return nil, fmt.Errorf("%d bytes in %s, want 16, 24, or 32 as one word on one line", len(key), form)
	}
	return key, nil
}

func isKeySize(n int) bool { return n == 16 || n == 24 || n == 32 }

// decodeKey decodes hex or base64, and returns the name of the encoding. Hex digits are also valid
// in base64, so text that consists of them, or nearly does, is never decoded as unpadded base64.
// Otherwise, a typo in a hex key could yield a different, valid key.
func decodeKey(text string) (key []byte, form string, err error) {
	digits := text
	if strings.HasPrefix(text, "0x") || strings.HasPrefix(text, "0X") {
		digits = text[2:]
	}
	others := 0
	for _, r := range digits {
		if !strings.ContainsRune(hexDigits, r) {
			others++
		}
	}
	if others == 0 {
		if key, err = hex.DecodeString(digits); err != nil {
			return nil, "", fmt.Errorf("%d hex digits, want 32, 48, or 64", len(digits))
		}
		return key, "hex", nil
	}
	unpadded := strings.TrimRight(text, "=")
	if unpadded == text && others <= maxTypos && len(digits) > 4*maxTypos {
		return nil, "", errors.New("not hexadecimal, but too similar to be taken for base64; correct the typo, or write the key in hex")
	}
	for _, encoding := range []*base64.Encoding{base64.RawStdEncoding, base64.RawURLEncoding} {
		// Most words are valid base64, so the wrong size is reported only for padded text.
		if key, err := encoding.Strict().DecodeString(unpadded); err == nil && (isKeySize(len(key)) || unpadded != text) {
			return key, "base64", nil
		}
	}
	return nil, "", errors.New("not hexadecimal or base64 for 16, 24, or 32 bytes")
}

// ReadFile reads the keys in a file, which are separated by white space or commas.
func ReadFile(name string, log *slog.Logger) ([][]byte, error) {
	file, err := textfile.Read(name)
	if err != nil {
		return nil, err
	}
	if len(file.Data) > MaxFileSize {
		return nil, file.Errorf(0, "the file has more than %d bytes", MaxFileSize)
	}
	keys, err := parseKeyFile(file, log)
	if err != nil && isKeySize(len(file.Data)) && !utf8.Valid(file.Data) {
		return nil, file.Errorf(0, "the file seems to hold a raw binary key; convert it with xxd -p or base64")
	}
	return keys, err
}

func parseKeyFile(file textfile.File, log *slog.Logger) ([][]byte, error) {
	lines, err := file.Lines()
	if err != nil {
		return nil, err
	}
	lines = unwrapHex(lines)
	var keys [][]byte
	for _, line := range lines {
		for text := range strings.FieldsSeq(strings.ReplaceAll(line.Text, ",", " ")) {
			key, err := parseKey(text)
			if err != nil {
				return nil, file.Errorf(line.Number, "key %d: %w", len(keys)+1, err)
			}
			if slices.ContainsFunc(keys, func(k []byte) bool { return bytes.Equal(k, key) }) {
				return nil, file.Errorf(line.Number, "key %d is there twice", len(keys)+1)
			}
			keys = append(keys, key)
		}
	}
	if len(keys) == 0 { // an empty file must not turn encryption off
		return nil, file.Errorf(0, "the file has no key; to disable encryption, write %q", Plain)
	}
	// These lines are a valid step of a key rotation, so they cannot be an error.
	if len(lines) == 2 && isHex(lines[0].Text, 32) && isHex(lines[1].Text, 32) {
		log.Warn("reading two lines as two 16-byte keys; if they are one 32-byte key, join them, and otherwise end the first with a comma",
			"file", file.Name, "line", lines[1].Number)
	}
	return keys, nil
}

// unwrapHex joins the two lines of each 32-byte key that xxd -p has wrapped. Neither line could be
// a key by itself.
func unwrapHex(lines []textfile.Line) []textfile.Line {
	for i := 0; i+1 < len(lines); i++ {
		if isHex(lines[i].Text, xxdWidth) && isHex(lines[i+1].Text, 64-xxdWidth) {
			lines[i].Text += lines[i+1].Text
			lines = slices.Delete(lines, i+1, i+2)
		}
	}
	return lines
}

// isHex reports whether text consists of exactly n hex digits.
func isHex(text string, n int) bool { return len(text) == n && strings.Trim(text, hexDigits) == "" }
