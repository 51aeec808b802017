//go:build long || race

package network

import (
	"bytes"
	"crypto/ed25519"
	"crypto/rand"
	"encoding/base64"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/group"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/internal/tests/fixture"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/sealed"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/signing"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/textfile"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/transport/swim"
)

var verbs = strings.Fields("%v %+v %#v %s %q %d %x %X %o %b %c %U %t %f")

// printEveryWay returns v as fmt prints it with each verb, and as both handlers of slog log it.
func printEveryWay(v any) string {
	var out strings.Builder
	for _, verb := range verbs {
		fmt.Fprintf(&out, verb+"\n", v)
	}
	slog.New(slog.NewTextHandler(&out, nil)).Info("", "v", v)
	slog.New(slog.NewJSONHandler(&out, nil)).Info("", "v", v)
	return out.String()
}

// typeName matches the part of a byte slice's output that depends on its type.
var typeName = regexp.MustCompile(`^\[\]byte|^"|"$`)

// wantNoSecret checks that v does not show secret.
func wantNoSecret(t *testing.T, v any, secret []byte) {
	t.Helper()
	forms := []string{base64.StdEncoding.EncodeToString(secret)}
	for _, verb := range verbs {
		forms = append(forms, typeName.ReplaceAllString(fmt.Sprintf(verb, secret), ""))
	}

	out := printEveryWay(v)
	for _, form := range forms {
		if strings.Contains(out, form) {
			t.Errorf("printing a %T shows the secret as %s", v, form)
		}
	}
}

func TestPrintingShowsNoKey(t *testing.T) {
	t.Parallel()
	key := []byte(rand.Text()[:24])
	cfg := gossip.Config{Name: "a", Bind: "127.0.0.1:0", Key: key}
	node, err := gossip.Start(t.Context(), cfg)
	fixture.Must(t, err)
	ring, err := sealed.NewKeyring(key)
	fixture.Must(t, err)
	secrets, err := sealed.Attach[string](node, "secrets", ring, nil)
	fixture.Must(t, errors.Join(err, node.Close()))

	swimConfig := swim.Config{Name: "a", Bind: "127.0.0.1:0", Keys: [][]byte{nil, key}}
	tr, err := swim.Start(t.Context(), swimConfig)
	fixture.Must(t, err)
	fixture.Must(t, tr.Close(t.Context()))

	for _, v := range []any{
		cfg, gossip.Config{Keys: [][]byte{key}}, gossip.Config{Transport: tr}, struct{ gossip.Config }{cfg},
		swimConfig, swim.Config{Key: key}, group.Config{Node: cfg},
		node, tr, ring, secrets,
		textfile.File{Data: key}, textfile.Block{Bytes: key}, textfile.Line{Text: string(key), Comment: string(key)},
	} {
		wantNoSecret(t, v, key)
		wantNoSecret(t, &struct{ Field any }{v}, key)
		wantNoSecret(t, []any{v}, key)
	}
	for _, v := range []any{&cfg, &swimConfig, cfg.Key, swimConfig.Keys} {
		wantNoSecret(t, v, key)
	}
}

// Unlike the other kinds of private keys, an Ed25519 key is a slice, which fmt would print.
func TestPrintingShowsNoPrivateKey(t *testing.T) {
	t.Parallel()
	files := newTLSFixture(t, callCA, "a")
	files.renewSelfSigned("a")
	files.CA = files.Cert
	pair, err := textfile.KeyPair(textfile.File{Data: files.read(files.Cert)}, textfile.File{Data: files.read(files.Key)})
	fixture.Must(t, err)
	cfg := gossip.Config{TLS: files.config()}
	wantNoSecret(t, cfg, pair.PrivateKey.(ed25519.PrivateKey))

	a := fixture.Listen(t, "a", sharing(files.config(), "a"))
	b := fixture.Listen(t, "b", sharing(files.config(), "a"))
	wantConnected(t, a.Node, b.Node)
}

// Config has no methods for printing or encoding, which would hide the fields of an outer struct.
func TestEmbeddedConfig(t *testing.T) {
	t.Parallel()
	var settings struct {
		gossip.Config
		Region string
	}
	fixture.Must(t, json.Unmarshal([]byte(`{"Name": "a", "Key": "AQID", "Keys": ["AQID"], "Region": "north"}`), &settings))
	if want := []byte{1, 2, 3}; !bytes.Equal(settings.Key, want) || !bytes.Equal(settings.Keys[0], want) {
		t.Errorf("decoded the keys %v and %v, want %v", []byte(settings.Key), settings.Keys[0], want)
	}

	got := fmt.Sprintf("%+v", settings)
	for _, want := range []string{"Name:a", "Key:[redacted]", "Keys:[[redacted]]", "Region:north"} {
		if !strings.Contains(got, want) {
			t.Errorf("printed %s, want it to have %s", got, want)
		}
	}
}

// loadEveryWay returns the errors of all calls that read secrets or certificates from a path.
func loadEveryWay(path string) []error {
	errorOf := func(_ any, err error) error { return err }
	return []error{
		errorOf(textfile.ReadKeys(path)),
		errorOf(sealed.LoadKeyring(path)),
		errorOf(signing.LoadKey(path)),
		errorOf(signing.Folder(path)),
		errorOf(gossip.TLSFiles{Cert: path, Key: path, CA: path}.Config()),
	}
}

func TestSecretInPlaceOfPath(t *testing.T) {
	t.Parallel()
	files := newTLSFixture(t, callCA, "a")
	key := make([]byte, 16)
	rand.Read(key)
	for _, secret := range []string{
		hex.EncodeToString(key), base64.StdEncoding.EncodeToString(key), rand.Text(), string(files.read(files.Key)),
		"/q7Rm2xV/b9LcT4hWz/kP3w", "write token a.b", "correct-horse-battery", "s3cr3t!",
	} {
		for _, path := range []string{secret, t.TempDir() + "/" + strings.ToUpper(secret)} {
			for _, err := range loadEveryWay(path) {
				if err == nil || strings.Contains(strings.ToUpper(err.Error()), strings.ToUpper(secret[1:])) {
					t.Errorf("loading %q: got %v, want an error without the secret", path, err)
				}
			}
		}
	}
}

func TestMissingFileIsNamed(t *testing.T) {
	t.Parallel()
	for _, path := range []string{"missing", "Missing-Gossip-Key-2.pem", "/missing/secrets/gossip_key", filepath.Join(t.TempDir(), "key2")} {
		for _, err := range loadEveryWay(path) {
			if !errors.Is(err, fs.ErrNotExist) || !strings.Contains(err.Error(), path) {
				t.Errorf("loading %q: got %v, want an error that names the missing file", path, err)
			}
		}
	}
}
