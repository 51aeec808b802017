package signing_test

import (
	"crypto/ecdh"
	"crypto/ed25519"
	"crypto/rand"
	"crypto/x509"
	"encoding/pem"
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/internal/bubble"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/internal/testutil"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/signing"
)

func key(name string) ed25519.PrivateKey {
	seed := make([]byte, ed25519.SeedSize)
	copy(seed, name)
	return ed25519.NewKeyFromSeed(seed)
}

func public(name string) ed25519.PublicKey { return key(name).Public().(ed25519.PublicKey) }

// writePublicKeys writes the named public keys to a file, in the format of openssl.
func writePublicKeys(t *testing.T, path string, names ...string) {
	t.Helper()
	text := ""
	for _, name := range names {
		text += pemOf(t, "PUBLIC KEY", x509.MarshalPKIXPublicKey, public(name))
	}
	writeFile(t, path, text)
}

var message = []byte("message")

func TestFolder(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	writePublicKeys(t, filepath.Join(dir, "amy.pub"), "old", "new")
	writePublicKeys(t, filepath.Join(dir, "a%2Fb.pub"), "a/b")
	writeFile(t, filepath.Join(dir, "README"), "")
	keys, err := signing.Folder(dir)
	if err != nil {
		t.Fatal(err)
	}
	for _, tt := range []struct {
		node, signer string
		want         error
	}{
		{"amy", "old", nil}, {"amy", "new", nil}, {"a/b", "a/b", nil}, {"amy", "a/b", signing.ErrSignature}, {"bob", "bob", signing.ErrUnknown},
	} {
		if err := verify(keys, tt.node, tt.signer); !errors.Is(err, tt.want) {
			t.Errorf("%s signed with the key of %s: %v, want %v", tt.node, tt.signer, err, tt.want)
		}
	}
	writePublicKeys(t, filepath.Join(dir, "bob.pub"), "bob")
	testutil.Eventually(t, "the new key file takes effect", func() error {
		return verify(keys, "bob", "bob")
	})
}

// pemOf returns a key as openssl writes it.
func pemOf(t *testing.T, kind string, marshal func(any) ([]byte, error), key any) string {
	t.Helper()
	der, err := marshal(key)
	if err != nil {
		t.Fatal(err)
	}
	return string(pem.EncodeToMemory(&pem.Block{Type: kind, Bytes: der}))
}

// The error for an invalid key file names the file, its contents, and the expected contents.
func TestBadFiles(t *testing.T) {
	t.Parallel()
	curve, err := ecdh.X25519().GenerateKey(rand.Reader)
	if err != nil {
		t.Fatal(err)
	}
	private := pemOf(t, "PRIVATE KEY", x509.MarshalPKCS8PrivateKey, key("amy"))
	public := pemOf(t, "PUBLIC KEY", x509.MarshalPKIXPublicKey, public("amy"))
	readDir := func(path string) error {
		_, err := signing.Folder(filepath.Dir(path))
		return err
	}
	load := func(path string) error {
		_, err := signing.LoadKey(path)
		return err
	}
	for _, tt := range []struct {
		read                func(path string) error
		name, content, want string
	}{
		{readDir, "amy.pub", "no key", "no PEM-encoded public key found"},
		{readDir, "%zz.pub", "", "%zz"},
		{readDir, "bob.pub", "-----BEGIN PUBLIC KEY-----\nAAAA\n-----END PUBLIC KEY-----\n", "asn1"},
		{readDir, "amy.pub", private, `found PEM block "PRIVATE KEY", which must stay on its own node, want "PUBLIC KEY"`},
		{readDir, "amy.pub", public + private, `found PEM block "PRIVATE KEY"`},
		{readDir, "amy.pub", strings.ReplaceAll(public, "PUBLIC KEY", "CERTIFICATE"), `found PEM block "CERTIFICATE", want "PUBLIC KEY"`},
		{readDir, "amy.pub", pemOf(t, "PUBLIC KEY", x509.MarshalPKIXPublicKey, curve.PublicKey()), "*ecdh.PublicKey, want ed25519"},
		{readDir, "amy.pub", "ssh-ed25519 AAAAC3NzaC1lZDI1NTE5 amy@host\n", "line 1: the key is in OpenSSH format"},
		{readDir, "amy.pub", public + public[:50], "line 4: the PEM block is damaged or truncated"},
		{readDir, "amy.pub", public + toUTF16(public), "mixes encodings"},
		{readDir, "amy.pub", toUTF16(public) + public, "mixes"},
		{readDir, "amy.pub", "\x00\x00\x00", "binary"},
		{load, "amy.key", strings.ReplaceAll(private, "PRIVATE KEY", "OPENSSH PRIVATE KEY"), "line 1: the key is in OpenSSH format"},
		{load, "amy.key", "no key", "no PEM-encoded private key found"},
		{load, "amy.key", public, `found PEM block "PUBLIC KEY", want "PRIVATE KEY"`},
		{load, "amy.key", strings.ReplaceAll(private, "PRIVATE KEY", "ENCRYPTED PRIVATE KEY"), "encrypted with a password"},
		{load, "amy.key", pemOf(t, "PRIVATE KEY", x509.MarshalPKCS8PrivateKey, curve), "*ecdh.PrivateKey, want ed25519"},
	} {
		path := filepath.Join(t.TempDir(), tt.name)
		writeFile(t, path, tt.content)
		if err := tt.read(path); err == nil || !strings.Contains(err.Error(), path) || !strings.Contains(err.Error(), tt.want) {
			t.Errorf("%s with %q: %v, want %s", tt.name, tt.content, err, tt.want)
		}
	}
	for _, read := range []func(string) error{readDir, load} {
		if err := read(filepath.Join(t.TempDir(), "none", "amy.key")); !errors.Is(err, os.ErrNotExist) {
			t.Errorf("reading a missing file: %v, want ErrNotExist", err)
		}
	}
}

// Keys that follow the first private key, and OpenSSH keys beside PEM ones, are ignored.
func TestUnusedKeys(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	next := pemOf(t, "PRIVATE KEY", x509.MarshalPKCS8PrivateKey, key("next"))
	for _, rest := range []string{next, strings.ReplaceAll(next, "PRIVATE KEY", "ENCRYPTED PRIVATE KEY")} {
		path := filepath.Join(dir, "amy.key")
		writeFile(t, path, pemOf(t, "PRIVATE KEY", x509.MarshalPKCS8PrivateKey, key("amy"))+rest)
		if got, err := signing.LoadKey(path); err != nil || !got.Equal(key("amy")) {
			t.Errorf("LoadKey with %.30q after the key: got error %v or another key, want the first", rest, err)
		}
	}
	text := pemOf(t, "PUBLIC KEY", x509.MarshalPKIXPublicKey, public("amy")) + "ssh-ed25519 AAAAC3NzaC1lZDI1NTE5 amy@host\n"
	writeFile(t, filepath.Join(dir, "amy.pub"), text)
	keys, err := signing.Folder(dir)
	if err == nil {
		err = verify(keys, "amy", "amy")
	}
	if err != nil {
		t.Errorf("with an OpenSSH key after the PEM key: %v", err)
	}
}

func writeFile(t *testing.T, path, text string) {
	t.Helper()
	if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
}

func verify(keys *signing.Keys, node, signer string) error {
	return keys.Verify(node, message, signing.Key(key(signer))(message))
}

// A file that cannot be read invalidates only its own node's keys. Other changes still take effect.
func TestFolderWithUnreadableFiles(t *testing.T) {
	t.Parallel()
	bubble.Test(t, func(t *testing.T) {
		dir := t.TempDir()
		path := func(node string) string { return filepath.Join(dir, node+".pub") }
		for _, node := range []string{"broken", "removed", "emptied", "replaced", "kept"} {
			writePublicKeys(t, path(node), node)
		}
		keys, err := signing.Folder(dir)
		if err != nil {
			t.Fatal(err)
		}
		writeFile(t, path("broken"), "-----BEGIN PUBLIC KEY-----\nMCow")
		writeFile(t, path("emptied"), "")
		writePublicKeys(t, path("replaced"), "next")
		writePublicKeys(t, path("added"), "added")
		if err := errors.Join(os.Remove(path("removed")), os.Mkdir(path("directory"), 0o700)); err != nil {
			t.Fatal(err)
		}
		time.Sleep(11 * time.Second) // virtual time
		for node, want := range map[string]error{
			"broken": signing.ErrUnknown, "removed": signing.ErrUnknown, "emptied": signing.ErrUnknown,
			"replaced": signing.ErrSignature, "kept": nil, "added": nil,
		} {
			if err := verify(keys, node, node); !errors.Is(err, want) || err != nil && !strings.Contains(err.Error(), path("broken")+": line 1") {
				t.Errorf("%s: %v, want %v and the broken file", node, err, want)
			}
		}
		if err := keys.Reload(); err == nil || !strings.Contains(err.Error(), path("broken")) || !strings.Contains(err.Error(), path("directory")) {
			t.Errorf("Reload: %v, want both bad files", err)
		}

		if err := os.RemoveAll(dir); err != nil {
			t.Fatal(err)
		}
		time.Sleep(11 * time.Second) // virtual time
		if err := verify(keys, "kept", "kept"); !errors.Is(err, signing.ErrUnknown) || !errors.Is(err, os.ErrNotExist) {
			t.Errorf("without the directory: %v, want ErrUnknown and ErrNotExist", err)
		}
		if err := errors.Join(os.Mkdir(dir, 0o700), keys.Reload()); err != nil {
			t.Fatal(err)
		}
		if err := verify(keys, "kept", "kept"); !errors.Is(err, signing.ErrUnknown) {
			t.Errorf("with an empty directory: %v, want ErrUnknown", err)
		}
	})
}

// toUTF16 encodes ASCII text as Windows PowerShell saves it.
func toUTF16(s string) string {
	return "\xff\xfe" + strings.Join(strings.Split(s, ""), "\x00") + "\x00"
}

func TestFileEncodings(t *testing.T) {
	t.Parallel()
	pub := func(name string) string { return pemOf(t, "PUBLIC KEY", x509.MarshalPKIXPublicKey, public(name)) }
	for name, form := range map[string]func(string) string{
		"BOM":      func(s string) string { return "\ufeff" + s },
		"indented": func(s string) string { return "# key\r\n  " + strings.ReplaceAll(s, "\n", "\r\n  ") },
		"UTF-16":   toUTF16,
	} {
		dir := t.TempDir()
		bob := pub("old") + form(pub("new"))
		if name == "UTF-16" { // which cannot follow UTF-8
			bob = form(pub("old") + pub("new"))
		}
		for file, text := range map[string]string{
			"amy.pub": form(pub("old")) + form(pub("new")), "bob.pub": bob,
			"amy.key":   form(pemOf(t, "PRIVATE KEY", x509.MarshalPKCS8PrivateKey, key("amy")) + pub("amy")),
			"._amy.pub": "\x00\x05\x16\x07", ".#amy.pub": "user@host.1", "~$amy.pub": "user", "empty.pub": "", "gone.pub": form("# revoked\n"),
		} {
			writeFile(t, filepath.Join(dir, file), text)
		}
		keys, err := signing.Folder(dir)
		if err != nil {
			t.Fatalf("%s: %v", name, err)
		}
		if err := errors.Join(verify(keys, "amy", "old"), verify(keys, "amy", "new"), verify(keys, "bob", "old"), verify(keys, "bob", "new")); err != nil {
			t.Errorf("%s: %v", name, err)
		}
		if got, err := signing.LoadKey(filepath.Join(dir, "amy.key")); err != nil || !got.Equal(key("amy")) {
			t.Errorf("%s: LoadKey = %x, %v, want %x", name, got, err, key("amy"))
		}
	}
}

func TestLoadKey(t *testing.T) {
	t.Parallel()
	path := filepath.Join(t.TempDir(), "amy.key")
	writeFile(t, path, pemOf(t, "PRIVATE KEY", x509.MarshalPKCS8PrivateKey, key("amy")))
	if got, err := signing.LoadKey(path); err != nil || !got.Equal(key("amy")) {
		t.Errorf("LoadKey = %x, %v, want %x", got, err, key("amy"))
	}
}

// An invalid key or voucher yields no signature, and an invalid authority accepts none.
func TestInvalidKeys(t *testing.T) {
	t.Parallel()
	voucher := signing.Vouch(key("authority"), "amy", public("amy"))
	for what, signature := range map[string][]byte{
		"no key":                         signing.Key(nil)(message),
		"half a key":                     signing.Key(key("amy")[:32])(message),
		"no key, but a voucher":          signing.Vouched(nil, voucher)(message),
		"no voucher":                     signing.Vouched(key("amy"), nil)(message),
		"a voucher without an authority": signing.Vouch(nil, "amy", public("amy")),
		"a voucher for no key":           signing.Vouch(key("authority"), "amy", nil),
		"a key with an invalid voucher":  signing.Vouched(key("amy"), signing.Vouch(nil, "amy", public("amy")))(message),
	} {
		if signature != nil {
			t.Errorf("%s: got the signature %x, want nil", what, signature)
		}
	}
	vouched := signing.Vouched(key("amy"), voucher)(message)
	if err := signing.Authority(public("authority"), nil)("amy", message, vouched); err == nil || !strings.Contains(err.Error(), "authority 2 has a key of 0 bytes") {
		t.Errorf("Authority with an empty key: %v, want an error that names authority 2", err)
	}
}

func TestAuthority(t *testing.T) {
	t.Parallel()
	verify := signing.Authority(public("former authority"), public("authority"))
	vouched := func(authority, node, of string) func([]byte) []byte {
		return signing.Vouched(key(of), signing.Vouch(key(authority), node, public(of)))
	}
	for _, tt := range []struct {
		what string
		sign func([]byte) []byte
		want error
	}{
		{"its own key", vouched("authority", "amy", "amy"), nil},
		{"a key of an earlier authority", vouched("former authority", "amy", "amy"), nil},
		{"the key of another node", vouched("authority", "bob", "bob"), signing.ErrUnknown},
		{"a voucher from an untrusted authority", vouched("mallory", "amy", "mallory"), signing.ErrUnknown},
		{"the voucher of another key", signing.Vouched(key("mallory"), signing.Vouch(key("authority"), "amy", public("amy"))), signing.ErrSignature},
		{"a signature without a voucher", signing.Key(key("amy")), signing.ErrSignature},
	} {
		if err := verify("amy", message, tt.sign(message)); !errors.Is(err, tt.want) {
			t.Errorf("with %s: %v, want %v", tt.what, err, tt.want)
		}
	}
}
