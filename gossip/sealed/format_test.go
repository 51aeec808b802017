package sealed_test

import (
	"bytes"
	"crypto/aes"
	"crypto/cipher"
	"crypto/hmac"
	"crypto/sha256"
	"encoding/binary"
	"encoding/hex"
	"os"
	"slices"
	"strings"
	"testing"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/sealed"
)

// The functions in this file follow the manual's description of the format, and share no code with the package.

func mac(key, data []byte) []byte {
	h := hmac.New(sha256.New, key)
	h.Write(data)
	return h.Sum(nil)
}

func extract(key []byte) []byte { return mac(make([]byte, sha256.Size), key) }

// derive is HKDF for at most one block of output.
func derive(key []byte, info string, length int) []byte {
	return mac(extract(key), []byte(info+"\x01"))[:length]
}

// decrypt returns the plain text of a sealed value, and the intermediate results by their names in the manual.
func decrypt(t *testing.T, key []byte, space, mapKey string, box []byte) (string, map[string][]byte) {
	t.Helper()
	header, nonce, rest := box[:21], box[21:33], box[33:]
	id := derive(key, "scuttlebutt sealed key id", 4)
	if header[0]>>4 != 1 || !bytes.Equal(header[1:5], id) {
		t.Fatalf("header %x lacks version 1 or the key ID %x", header, id)
	}
	valueKey := derive(key, "scuttlebutt sealed value"+string(header), 32)
	data := slices.Clone(header)
	for _, s := range []string{space, mapKey} {
		data = append(binary.BigEndian.AppendUint64(data, uint64(len(s))), s...)
	}
	block, err := aes.NewCipher(valueKey)
	check(t, err)
	gcm, err := cipher.NewGCM(block)
	check(t, err)
	plain, err := gcm.Open(nil, nonce, rest, data)
	check(t, err)
	return string(plain), map[string][]byte{"key ID": id, "value key": valueKey, "associated data": data}
}

func TestVectorInManual(t *testing.T) {
	page, err := os.ReadFile("../design/sealed-format.md")
	check(t, err)
	_, section, _ := strings.Cut(string(page), "## Test vector")
	vector := map[string]string{}
	for line := range strings.Lines(section) {
		name, value, _ := strings.Cut(line, ":")
		vector[name] = strings.Join(strings.Fields(value), "")
	}
	field := func(name string) []byte {
		b, err := hex.DecodeString(vector[name])
		check(t, err)
		return b
	}
	space, key, want := vector["space"], vector["map key"], vector["plain text"]
	plain, steps := decrypt(t, field("key"), space, key, field("sealed value"))
	if plain != want {
		t.Errorf("the vector decrypts to %q, want %q", plain, want)
	}
	for name, got := range steps {
		if !bytes.Equal(got, field(name)) {
			t.Errorf("%s is %x, but the manual has %s", name, got, vector[name])
		}
	}
	onOneNode(t, func(t *testing.T, h holder) {
		check(t, h.keys.SetKeys(field("key")), boxes(h.node, space).Set(t.Context(), key, field("sealed value")))
		wantValue(t, h.Map, key, want)
	})
}

func TestWritesFollowManual(t *testing.T) {
	onOneNode(t, func(t *testing.T, h holder) {
		ctx := t.Context()
		custom, err := sealed.Attach[string](h.node, "custom", h.keys, quotingCodec{})
		check(t, err, custom.Set(ctx, "k", "v"), h.Set(ctx, "k", "v"),
			attach[[]byte](t, h.node, "bytes", h.keys).Set(ctx, "k", []byte("v")), attach[bool](t, h.node, "bool", h.keys).Set(ctx, "k", true))
		for space, want := range map[string]string{"custom": "\x10v", "secrets": "\x11v", "bytes": "\x11v", "bool": "\x12\xc3"} {
			box, _ := boxes(h.node, space).Get("k")
			plain, _ := decrypt(t, oldKey, space, "k", box)
			if got := string(box[:1]) + plain; got != want || len(box) != len(plain)+49 || sealed.Overhead != 49 {
				t.Errorf("%s: format and plain text are %q in %d bytes, want %q", space, got, len(box), want)
			}
		}
	})
}
