package gossip

import (
	"context"
	"crypto/ed25519"
	"crypto/x509"
	"encoding/pem"
	"fmt"
	"os"
	"path/filepath"
	"sync"
	"testing"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/internal/testutil"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/signing"
)

func publicOf(key ed25519.PrivateKey) ed25519.PublicKey { return key.Public().(ed25519.PublicKey) }

// publish writes the file that a folder of keys has for a node.
func publish(t *testing.T, dir, node string, keys ...ed25519.PrivateKey) {
	t.Helper()
	var b []byte
	for _, key := range keys {
		der, err := x509.MarshalPKIXPublicKey(publicOf(key))
		if err != nil {
			t.Fatal(err)
		}
		b = append(b, pem.EncodeToMemory(&pem.Block{Type: "PUBLIC KEY", Bytes: der})...)
	}
	if err := os.WriteFile(filepath.Join(dir, node+".pub"), b, 0o600); err != nil {
		t.Fatal(err)
	}
}

// writing has a node write about 1,000 keys a second, until it is told to end; then it returns how many.
func writing(t *testing.T, p *peer, prefix string) (end func() int) {
	t.Helper()
	ctx, cancel := context.WithCancel(t.Context())
	var writer sync.WaitGroup
	n := 0
	writer.Go(func() {
		for pace := time.NewTicker(time.Millisecond); ctx.Err() == nil; <-pace.C {
			if err := p.m.Set(t.Context(), fmt.Sprint(prefix, n), "v"); err != nil {
				t.Errorf("%s %d: %v", prefix, n, err)
				return
			}
			n++
		}
	})
	return func() int {
		cancel()
		writer.Wait()
		return n
	}
}

// A node gets another key, or its first one, while all write. No write is refused or lost, and a node that
// joins later takes what was signed with the old key from others.
func TestSigningKeyChanges(t *testing.T) {
	t.Parallel()
	bob, old, next := keyOf("bob"), keyOf("old"), keyOf("next")
	t.Run("folder", func(t *testing.T) {
		t.Parallel()
		dir := t.TempDir()
		publish(t, dir, "bob", bob)
		publish(t, dir, "amy", old)
		publish(t, dir, "carol", bob)
		keys, err := signing.Folder(dir)
		if err != nil {
			t.Fatal(err)
		}
		with := func(key ed25519.PrivateKey) func(*Config) {
			return func(c *Config) { c.Sign, c.Verify = signing.Key(key), keys.Verify }
		}
		testNewKey(t, with(bob), with(old), with(next), func() {
			publish(t, dir, "amy", old, next)
			message := []byte("message")
			testutil.Eventually(t, "the new key counts", func() bool { return keys.Verify("amy", message, signing.Key(next)(message)) == nil })
		})
	})
	t.Run("authority", func(t *testing.T) {
		t.Parallel()
		authority := keyOf("authority")
		with := func(key ed25519.PrivateKey) func(*Config) {
			return func(c *Config) {
				c.Sign = signing.Vouched(key, signing.Vouch(authority, c.Name, publicOf(key)))
				c.Verify = signing.Authority(publicOf(authority))
			}
		}
		testNewKey(t, with(bob), with(old), with(next), func() {})
	})
	t.Run("first key", func(t *testing.T) {
		t.Parallel()
		from := time.Now().Add(time.Hour)
		with := func(c *Config) { signed(c); c.SignedFrom = from }
		testNewKey(t, with, func(c *Config) { c.Sign, c.Verify = nil, nil }, with, func() {})
	})
}

// testNewKey starts bob, and amy with her old key and then with the next one. announce is called before that.
// Carol, who comes last, has bob's key.
func testNewKey(t *testing.T, bobs, old, next func(*Config), announce func()) {
	t.Helper()
	bob := startSigned(t, "bob", bobs)
	bobEnds := writing(t, bob, "of bob ")
	dir, addr, written := t.TempDir(), testutil.Loopback()+":0", 0
	for life, key := range []func(*Config){old, next} {
		amy := startSigned(t, "amy", func(c *Config) { joins(bob)(c); storedIn(dir)(c); key(c); c.Bind = addr })
		prefix := fmt.Sprintf("of amy in life %d ", life)
		amyEnds := writing(t, amy, prefix)
		testutil.Eventually(t, "bob has something of amy", func() bool { _, ok := bob.m.Get(prefix + "100"); return ok })
		if life == 0 {
			announce()
		}
		written += amyEnds()
		if life == 1 {
			written += bobEnds()
			testutil.Eventually(t, "both have all", func() bool { return amy.m.Len() == written && bob.m.Len() == written })
		}
		if n := amy.refusedFrom("bob"); n > 0 {
			t.Errorf("amy has refused %d updates", n)
		}
		addr = amy.Status().Addr
		if err := amy.Close(); err != nil {
			t.Fatal(err)
		}
	}
	carol := startSigned(t, "carol", func(c *Config) { joins(bob)(c); bobs(c) })
	testutil.Eventually(t, "carol has all from bob", func() bool { return carol.m.Len() == written })
	if n := bob.refusedFrom("amy") + carol.refusedFrom("bob"); n > 0 {
		t.Errorf("%d updates were refused", n)
	}
	t.Logf("%d writes", written)
}
