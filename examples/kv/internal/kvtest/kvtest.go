// Package kvtest has the helpers that the tests of kv share.
package kvtest

import (
	"bytes"
	"cmp"
	"context"
	"net"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"unicode/utf16"

	"github.com/insecure-scuttlebutt/scuttlebutt/examples/kv/internal/api"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/gossiptest"
	"github.com/insecure-scuttlebutt/scuttlebutt/model"
)

// StartNode starts a node that has the space of kv attached, and closes it when the test ends.
func StartNode(t testing.TB, cfg gossip.Config) (*gossip.Node, *model.Map[[]byte]) {
	t.Helper()
	cfg.Bind = cmp.Or(cfg.Bind, "127.0.0.1:0")
	ctx, cancel := context.WithTimeout(t.Context(), gossiptest.Timeout)
	defer cancel()
	node, err := gossip.Start(ctx, cfg)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = node.Close() }) // the test may have closed it
	keys := new(model.Map[[]byte])
	if err := node.Attach(api.Space, keys); err != nil {
		t.Fatal(err)
	}
	return node, keys
}

// NewBackup returns a backup in which the key k has the value "saved", and a file that holds it.
func NewBackup(t *testing.T) (backup []byte, file string) {
	t.Helper()
	node, keys := StartNode(t, gossip.Config{Name: "saved", Dir: t.TempDir()})
	var b bytes.Buffer
	if err := cmp.Or(keys.Set(t.Context(), "k", []byte("saved")), node.Backup(t.Context(), &b)); err != nil {
		t.Fatal(err)
	}
	file = filepath.Join(t.TempDir(), "backup")
	WriteFile(t, file, b.String())
	return b.Bytes(), file
}

// Listen returns a listener on a free port of the loopback interface.
func Listen(t *testing.T) net.Listener {
	t.Helper()
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { l.Close() })
	return l
}

// WriteFile creates or replaces a file.
func WriteFile(t *testing.T, name, text string) {
	t.Helper()
	if err := os.WriteFile(name, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
}

// UTF16 encodes text as Windows PowerShell saves it.
func UTF16(text string) string {
	b := []byte{0xff, 0xfe}
	for _, u := range utf16.Encode([]rune(text)) {
		b = append(b, byte(u), byte(u>>8))
	}
	return string(b)
}

// ErrorHas reports whether err contains want, or is nil if want is empty.
func ErrorHas(err error, want string) bool {
	if err == nil || want == "" {
		return err == nil && want == ""
	}
	return strings.Contains(err.Error(), want)
}

// StartMemoryNode is StartNode on an in-memory network, for tests in a synctest bubble.
func StartMemoryNode(t testing.TB, space gossip.SpaceConfig) (*gossip.Node, *model.Map[[]byte]) {
	t.Helper()
	node := gossiptest.Start(t, "alone").Node("alone")
	keys := new(model.Map[[]byte])
	if err := node.AttachWith(api.Space, keys, space); err != nil {
		t.Fatal(err)
	}
	return node, keys
}
