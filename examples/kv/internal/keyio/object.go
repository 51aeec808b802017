package keyio

import (
	"bytes"
	"encoding/base64"
	"encoding/json"
	"errors"
	"fmt"
	"strconv"
	"strings"
	"time"
	"unicode/utf16"
	"unicode/utf8"

	"github.com/insecure-scuttlebutt/scuttlebutt/examples/kv/internal/api"
	"github.com/insecure-scuttlebutt/scuttlebutt/examples/kv/internal/parse"
)

// field holds the text of one member of a JSON object.
type field struct {
	text string
	set  bool
}

// fields holds the members of one object.
type fields struct {
	key, keyBase64, text, value, expires, ttl field
	flags, namespace, partition               field // only from Consul
}

func (f *fields) lookup(name string, consul bool) *field {
	switch {
	case name == "key":
		return &f.key
	case name == "key_base64":
		return &f.keyBase64
	case name == "text":
		return &f.text
	case name == "value":
		return &f.value
	case name == "expires":
		return &f.expires
	case name == "ttl":
		return &f.ttl
	case consul && name == "flags":
		return &f.flags
	case consul && name == "namespace":
		return &f.namespace
	case consul && name == "partition":
		return &f.partition
	}
	return nil
}

const space = " \t\r\n"

// decode sets f from a JSON object with no surrounding white space. Package json only checks the
// syntax, because its decoder accepts repeated fields and replaces invalid text with U+FFFD.
func (f *fields) decode(object []byte, consul bool) error {
	switch {
	case object[0] != '{':
		return fmt.Errorf(`want a JSON object such as {"key":"k","text":"v"}, got %.20q`, object)
	case !utf8.Valid(object):
		return errors.New(`invalid UTF-8; save the file as UTF-8, and put binary data in base64 in "key_base64" or "value"`)
	case !json.Valid(object):
		return fmt.Errorf("invalid JSON: %w", json.Unmarshal(object, new(struct{})))
	}
	for rest := object[1:]; ; {
		rest = bytes.TrimLeft(rest, space+",")
		if rest[0] == '}' {
			return nil
		}
		name, after, err := cutString(rest)
		if err != nil {
			return err
		}
		rest = bytes.TrimLeft(after, space+":")
		to := f.lookup(name, consul)
		switch {
		case name == "error":
			return errors.New("the export that wrote this input failed here, so keys are missing")
		case to == nil:
			return fmt.Errorf(`unknown field %.40q: want "key" or "key_base64", "text" or "value", and optionally "expires" or "ttl"`, name)
		case to.set:
			return fmt.Errorf("%q appears twice", name)
		case to == &f.flags:
			end := bytes.IndexAny(rest, space+",}")
			n, err := strconv.ParseUint(string(rest[:end]), 10, 64)
			if err != nil {
				return fmt.Errorf(`"flags": want an unsigned integer, got %.40q`, rest[:end])
			}
			to.text, rest = strconv.FormatUint(n, 10), rest[end:]
		case rest[0] == '"':
			if to.text, rest, err = cutString(rest); err != nil {
				return fmt.Errorf("%q: %w", name, err)
			}
		case rest[0] == 'n' && consul && to == &f.value:
			rest = rest[len("null"):]
		default:
			return fmt.Errorf("%q: want a string, got %.40q", name, rest[:bytes.IndexAny(rest, space+",}")])
		}
		to.set = true
	}
}

// cutString decodes the JSON string that b begins with. Its syntax must be valid.
func cutString(b []byte) (s string, rest []byte, err error) {
	end, escaped := 1, false
	for ; b[end] != '"'; end++ {
		if b[end] != '\\' {
			continue
		}
		escaped = true
		if r := escapedRune(b[end:]); utf16.IsSurrogate(r) {
			if utf16.DecodeRune(r, escapedRune(b[end+6:])) == utf8.RuneError {
				return "", nil, fmt.Errorf(`%s is half of a surrogate pair; put binary data in base64 in "key_base64" or "value"`, b[end:end+6])
			}
			end += 6
		}
		end++
	}
	if !escaped {
		return string(b[1:end]), b[end+1:], nil
	}
	var decoded string
	err = json.Unmarshal(b[:end+1], &decoded)
	return decoded, b[end+1:], err
}

// escapedRune returns the value of the \u escape at the start of b, or 0 if there is none. b must be
// part of valid JSON.
func escapedRune(b []byte) rune {
	if !bytes.HasPrefix(b, []byte(`\u`)) {
		return 0
	}
	n, _ := strconv.ParseUint(string(b[2:6]), 16, 16)
	return rune(n)
}

// maxClockSkew is how far an expiry time may exceed api.MaxTTL. It allows for an exporting machine
// whose clock is ahead.
const maxClockSkew = 24 * time.Hour

// entry checks the fields, and returns the entry that they describe.
func (f *fields) entry() (e Entry, err error) {
	switch {
	case !f.key.set && !f.keyBase64.set:
		return e, errors.New(`"key" is missing`)
	case !f.text.set && !f.value.set:
		return e, errors.New(`"text" or "value" is missing; use kv export, or kv list -json with -values`)
	case f.key.set && f.keyBase64.set:
		return e, errors.New(`want "key" or "key_base64", got both`)
	case f.text.set && f.value.set:
		return e, errors.New(`want "text" or "value", got both`)
	case f.expires.set && f.ttl.set:
		return e, errors.New(`want "expires" or "ttl", got both`)
	case f.value.set && strings.ContainsRune(f.key.text, utf8.RuneError):
		// Both kv list and Consul write keys this way, so the original bytes are unknown.
		return e, fmt.Errorf(`the key %.80q has U+FFFD, which a listing shows in place of binary data; use kv export, or give the exact key in "key_base64"`, f.key.text)
	}
	e.Key, e.Value = f.key.text, []byte(f.text.text)
	if f.keyBase64.set {
		key, err := base64.StdEncoding.Strict().DecodeString(f.keyBase64.text)
		if err != nil {
			return e, fmt.Errorf(`"key_base64": %w`, err)
		}
		e.Key = string(key)
	}
	if f.value.set {
		if e.Value, err = base64.StdEncoding.Strict().DecodeString(f.value.text); err != nil {
			return e, fmt.Errorf(`"value": %w; put plain text in "text" instead`, err)
		}
	}
	if e.Key == "" || len(e.Key) > api.MaxKey {
		return e, fmt.Errorf("a key must be 1 to %d bytes long, got %d", api.MaxKey, len(e.Key))
	}
	if len(e.Value) > api.MaxValue {
		return e, fmt.Errorf("a value must be at most %d bytes long, got %d", api.MaxValue, len(e.Value))
	}
	if f.ttl.set {
		e.TTL, err = parse.Duration(f.ttl.text)
		if err != nil || e.TTL < api.MinTTL || e.TTL > api.MaxTTL {
			return e, fmt.Errorf(`"ttl": want a duration from 1ms to 3650d, such as 30s or 7d, got %.40q`, f.ttl.text)
		}
	}
	if f.expires.set {
		e.Expires, err = parse.Time(f.expires.text)
		if err != nil || e.Expires.IsZero() || time.Until(e.Expires) > api.MaxTTL+maxClockSkew {
			return e, fmt.Errorf(`"expires": want a time with a zone, such as 2030-01-02T15:04:05Z, at most 3650 days from now, got %.40q`, f.expires.text)
		}
	}
	return e, nil
}
