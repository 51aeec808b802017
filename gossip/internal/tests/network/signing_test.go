//go:build long || race

package network

import (
	"bytes"
	"context"
	"crypto/ed25519"
	"errors"
	"fmt"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/internal/tests/fixture"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/internal/testutil"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/signing"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/transport"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/transport/swim"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/wire"
	"github.com/insecure-scuttlebutt/scuttlebutt/model"
)

// startSigned starts a node that signs with a key that all others know.
func startSigned(t *testing.T, name string, opts ...fixture.Option) *fixture.Node {
	t.Helper()
	fast := func(c *gossip.Config) { c.Interval = 200 * time.Millisecond }
	return fixture.Listen(t, name, append([]fixture.Option{fast, fixture.Signed, fixture.Metered}, opts...)...)
}

// A tamperer is a transport that alters the updates that its node sends.
type tamperer struct {
	*swim.Transport
	codec *wire.Codec
	alter func(u *model.Update) *model.Update
}

func (l *tamperer) Send(to string, ch transport.Channel, msg []byte) error {
	m, err := l.codec.Decode(bytes.Clone(msg))
	if err != nil {
		return err
	}
	for _, b := range m.Batches {
		for i, u := range b.Updates {
			b.Updates[i] = l.alter(u)
		}
	}
	return l.Transport.Send(to, ch, l.codec.Encode(m))
}

func (l *tamperer) SendFunc(to string, _ int, encode func([]byte) []byte) error {
	return l.Send(to, transport.Stream, encode(nil))
}

// startTamperer starts a node with a tamperer.
func startTamperer(t *testing.T, name string, join *fixture.Node, alter func(u *model.Update) *model.Update) *fixture.Node {
	t.Helper()
	tr := startSwim(t, swim.Config{Name: name, Cluster: "scuttlebutt", Bind: testutil.Loopback() + ":0", Join: []string{join.Addr()}, MaxStream: 16 << 20})
	return startSigned(t, name, fixture.Transport(&tamperer{tr, wire.New("scuttlebutt"), alter}))
}

// An update that a relay has altered is rejected and counted. The genuine update is accepted from
// the next node that has it.
func TestAlteredUpdate(t *testing.T) {
	t.Parallel()
	amy := startSigned(t, "amy")
	dir := t.TempDir()
	bob := startSigned(t, "bob", fixture.Join(amy), fixture.Dir(dir))
	mallory := startTamperer(t, "mallory", amy, func(u *model.Update) *model.Update {
		if u.Replica.Node != "amy" || !bytes.Contains(u.Value, []byte("genuine")) {
			return u
		}
		altered := *u
		altered.SetValue(append(bytes.ReplaceAll(u.Value, []byte("genuine"), []byte("altered")), u.Proof()...), len(u.Proof()))
		return &altered
	})
	amy.Set(t, "key", "genuine")
	testutil.Eventually(t, "bob and mallory have the write", func() bool { return bob.Has("key", "genuine")() && mallory.Has("key", "genuine")() })
	fixture.Must(t, errors.Join(amy.Close(), bob.Close()))
	carol := startSigned(t, "carol", fixture.Join(mallory))
	testutil.Eventually(t, "carol rejects the update that mallory relays", func() bool { return carol.RejectedFrom(t, "mallory") > 0 })
	if v, ok := carol.Map.Get("key"); ok {
		t.Errorf("carol shows %q, want no value", v)
	}
	mallory.Set(t, "own", "of mallory")
	testutil.Eventually(t, "carol has mallory's own write", carol.Has("own", "of mallory"))
	bob = startSigned(t, "bob", fixture.Join(carol), fixture.Dir(dir))
	testutil.Eventually(t, "carol has the genuine update from bob", carol.Has("key", "genuine"))
	if n := carol.RejectedFrom(t, "bob"); n > 0 {
		t.Errorf("carol rejected %d updates from bob, want none", n)
	}
}

// Updates from a process that has a node's name but not its key are rejected. The real node can
// still write later.
func TestNameWithoutKey(t *testing.T) {
	t.Parallel()
	bob := startSigned(t, "bob")
	impostor := startSigned(t, "amy", fixture.Join(bob), func(c *gossip.Config) {
		c.Sign, c.Verify = signing.Key(fixture.PrivateKey("mallory")), nil
	})
	impostor.Set(t, "key", "forged")
	testutil.Eventually(t, "bob rejects the forged update", func() bool { return bob.RejectedFrom(t, "amy") > 0 })
	fixture.Must(t, impostor.Crash())
	amy := startSigned(t, "amy", fixture.Join(bob))
	amy.Set(t, "other key", "genuine")
	testutil.Eventually(t, "bob has amy's write", bob.Has("other key", "genuine"))
	if v, ok := bob.Map.Get("key"); ok {
		t.Errorf("bob shows %q, want no value", v)
	}
	if v, ok := amy.Map.Get("key"); ok {
		t.Errorf("amy shows %q, want no value", v)
	}
}

// Nodes that require signatures reject unsigned updates, except those from before SignedFrom, and
// log the remedy.
func TestUnsigned(t *testing.T) {
	t.Parallel()
	begin, log := time.Now().Add(-time.Hour), new(fixture.Log)
	amy := startSigned(t, "amy", func(c *gossip.Config) { c.Sign, c.Verify = nil, nil })
	amy.Set(t, "key", "value")
	bob := startSigned(t, "bob", fixture.Join(amy), log.Use, func(c *gossip.Config) { c.SignedFrom = begin })
	carol := startSigned(t, "carol", fixture.Join(amy), func(c *gossip.Config) { c.SignedFrom = begin.Add(2 * time.Hour) })
	testutil.Eventually(t, "carol accepts the update, and bob rejects it", func() bool { return carol.Has("key", "value")() && bob.RejectedFrom(t, "amy") > 0 })
	if v, ok := bob.Map.Get("key"); ok {
		t.Errorf("bob shows %q, want no value", v)
	}
	testutil.Eventually(t, "bob logs the cause", log.Has("set Config.Sign on its author"))
}

// A node does not start if its peers would reject all its updates.
func TestWrongKey(t *testing.T) {
	for what, tt := range map[string]struct {
		sign   func([]byte) []byte
		verify func(string, []byte, []byte) error
		from   time.Time
		is     error
		want   []string
	}{
		"the key of another node": {signing.Key(fixture.PrivateKey("bob")), fixture.Verify, time.Time{}, signing.ErrSignature, []string{"Config.Verify", `"amy"`}},
		"a key that was not read": {signing.Key(nil), fixture.Verify, time.Time{}, nil, []string{"Config.Sign", "check that the signing key is loaded"}},
		"the same without Verify": {signing.Key(nil), nil, time.Time{}, nil, []string{"Config.Sign", "check that the signing key is loaded"}},
		"Verify alone":            {nil, fixture.Verify, time.Time{}, nil, []string{"Config.Sign: is required when Verify is set"}},
		"SignedFrom alone":        {nil, nil, time.Now(), nil, []string{"Config.SignedFrom"}},
	} {
		n, err := gossip.Start(t.Context(), gossip.Config{Name: "amy", Bind: testutil.Loopback() + ":0", Sign: tt.sign, Verify: tt.verify, SignedFrom: tt.from})
		if err == nil {
			_ = n.Close()
			t.Errorf("Start with %s succeeded, want an error", what)
			continue
		}
		if tt.is != nil && !errors.Is(err, tt.is) {
			t.Errorf("Start with %s = %v, want %v", what, err, tt.is)
		}
		for _, words := range tt.want {
			if !strings.Contains(err.Error(), words) {
				t.Errorf("Start with %s = %v, want an error with %s", what, err, words)
			}
		}
	}
}

// startWriting makes a node write about 1,000 keys a second. It returns a function that stops the
// writes and returns their number.
func startWriting(t *testing.T, p *fixture.Node, prefix string) (end func() int) {
	t.Helper()
	ctx, cancel := context.WithCancel(t.Context())
	var writer sync.WaitGroup
	n := 0
	writer.Go(func() {
		for pace := time.NewTicker(time.Millisecond); ctx.Err() == nil; <-pace.C {
			if err := p.Map.Set(t.Context(), fmt.Sprint(prefix, n), "v"); err != nil {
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

// A node gets a new key, or its first one, while all nodes write. No write is rejected or lost, and
// a node that joins later accepts the updates that the old key signed.
func TestSigningKeyChanges(t *testing.T) {
	testutil.SkipIfShort(t)
	t.Parallel()
	bob, old, next := fixture.PrivateKey("bob"), fixture.PrivateKey("old"), fixture.PrivateKey("next")
	t.Run("directory", func(t *testing.T) {
		t.Parallel()
		dir := t.TempDir()
		fixture.PublishKeys(t, dir, "bob", bob)
		fixture.PublishKeys(t, dir, "amy", old)
		fixture.PublishKeys(t, dir, "carol", bob)
		keys, err := signing.Folder(dir)
		fixture.Must(t, err)
		with := func(key ed25519.PrivateKey) fixture.Option {
			return func(c *gossip.Config) { c.Sign, c.Verify = signing.Key(key), keys.Verify }
		}
		testNewKey(t, with(bob), with(old), with(next), func() {
			fixture.PublishKeys(t, dir, "amy", old, next)
			message := []byte("message")
			testutil.Eventually(t, "the new key is accepted", func() bool { return keys.Verify("amy", message, signing.Key(next)(message)) == nil })
		})
	})
	t.Run("authority", func(t *testing.T) {
		t.Parallel()
		authority := fixture.PrivateKey("authority")
		with := func(key ed25519.PrivateKey) fixture.Option {
			return func(c *gossip.Config) {
				c.Sign = signing.Vouched(key, signing.Vouch(authority, c.Name, fixture.PublicKey(key)))
				c.Verify = signing.Authority(fixture.PublicKey(authority))
			}
		}
		testNewKey(t, with(bob), with(old), with(next), func() {})
	})
	t.Run("first key", func(t *testing.T) {
		t.Parallel()
		from := time.Now().Add(time.Hour)
		with := func(c *gossip.Config) { fixture.Signed(c); c.SignedFrom = from }
		testNewKey(t, with, func(c *gossip.Config) { c.Sign, c.Verify = nil, nil }, with, func() {})
	})
}

// testNewKey starts bob, and runs amy first with her old key and then with the next one. It calls
// announce in between. Carol joins last, with bob's key.
func testNewKey(t *testing.T, bobs, old, next fixture.Option, announce func()) {
	t.Helper()
	bob := startSigned(t, "bob", bobs)
	bobEnds := startWriting(t, bob, "of bob ")
	dir, addr, written := t.TempDir(), testutil.Loopback()+":0", 0
	for incarnation, key := range []fixture.Option{old, next} {
		amy := startSigned(t, "amy", fixture.Join(bob), fixture.Dir(dir), fixture.Bind(addr), key)
		prefix := fmt.Sprintf("of amy in incarnation %d ", incarnation)
		amyEnds := startWriting(t, amy, prefix)
		testutil.Eventually(t, "bob has some of amy's writes", func() bool { _, ok := bob.Map.Get(prefix + "100"); return ok })
		if incarnation == 0 {
			announce()
		}
		written += amyEnds()
		if incarnation == 1 {
			written += bobEnds()
			testutil.Eventually(t, "amy and bob have all keys", func() bool { return amy.Map.Len() == written && bob.Map.Len() == written })
		}
		if n := amy.RejectedFrom(t, "bob"); n > 0 {
			t.Errorf("amy rejected %d updates, want none", n)
		}
		addr = amy.Addr()
		fixture.Must(t, amy.Close())
	}
	carol := startSigned(t, "carol", fixture.Join(bob), bobs)
	testutil.Eventually(t, "carol has all keys from bob", func() bool { return carol.Map.Len() == written })
	if n := bob.RejectedFrom(t, "amy") + carol.RejectedFrom(t, "bob"); n > 0 {
		t.Errorf("%d updates were rejected, want none", n)
	}
	t.Logf("%d writes", written)
}

// A backup keeps the signatures of all authors, so a restored node can relay all its updates. The
// signatures are not valid in another cluster. There, the node signs the updates under its own name
// again, and the rest need SignedFrom.
func TestSignedBackup(t *testing.T) {
	testutil.SkipIfShort(t)
	t.Parallel()
	amy := startSigned(t, "amy", fixture.Dir(t.TempDir()))
	bob := startSigned(t, "bob", fixture.Join(amy))
	for i := range 300 {
		amy.Set(t, fmt.Sprint("of amy ", i), "v")
		bob.Set(t, fmt.Sprint("of bob ", i), "v")
	}
	testutil.Eventually(t, "amy has all keys", func() bool { return amy.Map.Len() == 600 })
	saved := fixture.Backup(t, amy)
	for _, p := range []*fixture.Node{amy, bob} { // so that only the backup has the data
		fixture.Must(t, p.Close())
	}
	for _, tt := range []struct {
		what, node, cluster string
		signedFrom          time.Time
		takes               int
	}{
		{"the same node", "amy", "", time.Time{}, 600},
		{"another node", "carol", "", time.Time{}, 600},
		{"another cluster", "amy", "other", time.Time{}, 300},
		{"another node in another cluster", "carol", "other", time.Time{}, 0},
		{"another cluster with SignedFrom", "carol", "other", time.Now(), 600},
	} {
		t.Run(tt.what, func(t *testing.T) {
			t.Parallel()
			change := func(c *gossip.Config) { c.Cluster, c.SignedFrom = tt.cluster, tt.signedFrom }
			cfg := gossip.Config{Name: tt.node, Dir: t.TempDir()}
			change(&cfg)
			cfg.SignedFrom = time.Time{} // needs Verify
			fixture.Must(t, gossip.Restore(t.Context(), cfg, bytes.NewReader(saved)))
			restored := startSigned(t, tt.node, change, fixture.Dir(cfg.Dir))
			if n := restored.Map.Len(); n != 600 {
				t.Errorf("the restored node has %d keys, want 600", n)
			}
			restored.Set(t, "new", "v")
			log := new(fixture.Log)
			dave := startSigned(t, "dave", change, fixture.Join(restored), log.Use)
			testutil.Eventually(t, "dave has the validly signed updates", func() bool { return dave.Map.Len() >= tt.takes+1 })
			if tt.takes < 600 {
				testutil.Eventually(t, "dave rejects the rest", func() bool { return dave.RejectedFrom(t, tt.node) > 0 })
				testutil.Eventually(t, "dave logs the remedy", log.Has("another cluster's backup; set Config.SignedFrom to accept it"))
			} else if n := dave.RejectedFrom(t, tt.node); n > 0 {
				t.Errorf("%d updates were rejected, want none", n)
			}
			if n := dave.Map.Len(); n != tt.takes+1 {
				t.Errorf("dave has %d keys, want %d", n, tt.takes+1)
			}
		})
	}
}

// A node without permission to write still reads and relays. If it writes because it does not know
// the rule, the others ignore those updates, log their author and space, and keep replicating.
func TestWritePermissions(t *testing.T) {
	t.Parallel()
	log := new(fixture.Log)
	rules := func(c *gossip.Config) {
		c.MayWrite = func(node, space string, _ time.Time) bool { return space != "s" || node == "amy" }
	}
	amy := startSigned(t, "amy", rules)
	bob := startSigned(t, "bob", rules, fixture.Join(amy), log.Use)
	amy.Set(t, "key", "value")
	testutil.Eventually(t, "bob has amy's write", bob.Has("key", "value"))
	if err := bob.Map.Set(t.Context(), "key", "other"); !errors.Is(err, gossip.ErrNoRight) {
		t.Errorf("Set on bob = %v, want ErrNoRight", err)
	}
	mallory := startSigned(t, "mallory", fixture.Join(bob))
	testutil.Eventually(t, "mallory has amy's write", mallory.Has("key", "value"))
	mallory.Set(t, "key", "other")
	mallory.Set(t, "another key", "other")
	testutil.Eventually(t, "amy and bob have rejected mallory's writes", func() bool { return amy.Status().Stats.Unauthorized > 0 && bob.Status().Stats.Unauthorized > 0 })
	amy.Set(t, "last", "word")
	testutil.Eventually(t, "bob has amy's last write", bob.Has("last", "word"))
	for _, p := range []*fixture.Node{amy, bob} {
		if v, _ := p.Map.Get("key"); v != "value" || p.Map.Len() != 2 {
			t.Errorf("%s shows %q and %d keys, want only amy's two writes", p.Name, v, p.Map.Len())
		}
	}
	testutil.Eventually(t, "both are clean", func() bool { return amy.Status().Clean && bob.Status().Clean })
	testutil.Eventually(t, "bob has logged the author and the space", log.Has("author=mallory space=s"))
	if lines := log.Lines("update ignored"); len(lines) > len(log.Lines("author=mallory")) {
		t.Errorf("bob logged ignored updates of another author: %q", lines)
	}
}
