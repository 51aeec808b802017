package textfile_test

import (
	"bytes"
	"crypto/sha256"
	"encoding/base64"
	"encoding/hex"
	"fmt"
	"log/slog"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/textfile"
)

func TestKeyEncodings(t *testing.T) {
	for i := range 300 {
		sum := sha256.Sum256([]byte(strconv.Itoa(i)))
		key := sum[:16+8*(i%3)]
		digits := hex.EncodeToString(key)
		for _, text := range []string{
			digits, strings.ToUpper(digits), "0x" + digits, "\ufeff" + digits + "\r\n",
			base64.StdEncoding.EncodeToString(key), base64.RawStdEncoding.EncodeToString(key),
			base64.URLEncoding.EncodeToString(key), base64.RawURLEncoding.EncodeToString(key),
		} {
			if got, err := textfile.ParseKeys([]string{text}); err != nil || !bytes.Equal(got[0], key) {
				t.Errorf("ParseKeys(%q) = %x, %v; want %x", text, got, err, key)
			}
		}
	}
}

func TestKeyFileForms(t *testing.T) {
	sum := sha256.Sum256(nil)
	key, digits := sum[:], hex.EncodeToString(sum[:])
	one, halves := [][]byte{key}, [][]byte{key[:16], key[16:]}
	for _, tt := range []struct {
		text      string
		want      [][]byte
		err, logs string
	}{
		{text: digits + ",\r\n", want: one},
		{text: "\ufeff# since May\n\n  " + digits + " # current\n", want: one},
		{text: "\xff\xfe" + strings.Join(strings.Split(base64.StdEncoding.EncodeToString(key)+"\r\n", ""), "\x00") + "\x00", want: one},
		{text: "plain " + digits, want: [][]byte{nil, key}},
		{text: digits[:32] + ",\n" + digits[32:], want: halves},
		{text: digits[:32] + "\n" + digits[32:], want: halves, logs: "two 16-byte keys"},

		{text: "# " + digits, err: "key: the file has no key"},
		{text: string(key), err: "raw binary key"},
		{text: digits[:48] + "\n" + digits[48:], err: "key: line 2: key 2: 8 bytes in hex"},
		{text: digits[:60] + "\n" + digits[60:] + "\n", err: "key: line 1: key 1: 30 bytes in hex, want 16, 24, or 32 as one word on one line"},
		{text: `"` + digits + `"`, err: "key: line 1: key 1: found a quotation mark"},
		{text: "‘" + digits + "’", err: "key: line 1: key 1: found a quotation mark"},
		{text: forms["UTF-16LE BOM"]("plain\n") + digits + "\r\n", err: "key: line 2: the file mixes UTF-16"},
		{text: digits + "\n\n0x" + digits, err: "key: line 3: key 2 is there twice"},
		{text: base64.StdEncoding.EncodeToString(key[:20]), err: "20 bytes in base64"},
		{text: "KEY=" + digits, err: "key: line 1: key 1: not hexadecimal"},
		{text: `["` + digits + `"]`, err: "key: line 1: key 1: this looks like JSON"},
		{text: "[\n  \"" + digits + "\"\n]\n", err: "key: line 1: key 1: this looks like JSON"},
		{text: `{"encrypt": "` + digits + `"}`, err: "key: line 1: key 1: this looks like JSON"},
		// Each of these is also valid base64 for a key.
		{text: digits[:31] + "O", err: "correct the typo"},
		{text: digits[:42] + "0", err: "43 hex digits"},
		{text: "0x" + digits[:30], err: "15 bytes in hex"},
	} {
		var log bytes.Buffer
		got, err := textfile.File{Name: "key", Data: []byte(tt.text)}.Keys(slog.New(slog.NewTextHandler(&log, nil)))
		if !slices.EqualFunc(got, tt.want, bytes.Equal) || (err == nil) != (tt.err == "") ||
			!strings.Contains(fmt.Sprint(err), tt.err) || strings.Contains(fmt.Sprint(err), digits[:8]) {
			t.Errorf("%q: got %x, %v; want %x, %q", tt.text, got, err, tt.want, tt.err)
		}
		if (log.Len() == 0) != (tt.logs == "") || !strings.Contains(log.String(), tt.logs) {
			t.Errorf("%q: logged %q, want %q", tt.text, &log, tt.logs)
		}
	}
}
