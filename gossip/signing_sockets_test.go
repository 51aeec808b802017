package gossip

import (
	"bytes"
	"errors"
	"log/slog"
	"strings"
	"testing"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/internal/testutil"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/signing"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/transport"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/transport/swim"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/wire"
	"github.com/insecure-scuttlebutt/scuttlebutt/model"
)

// These tests use real sockets and real time, on loopback.

// startSigned starts a node with a map in space "s", and with a key that all others know.
func startSigned(t *testing.T, name string, change func(*Config)) *peer {
	t.Helper()
	cfg := Config{Name: name, Bind: testutil.Loopback() + ":0", Interval: 200 * time.Millisecond}
	signed(&cfg)
	if change != nil {
		change(&cfg)
	}
	n, err := Start(t.Context(), cfg)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = n.Close() }) // the test may have closed it
	p := &peer{Node: n}
	if err := p.Attach("s", &p.m); err != nil {
		t.Fatal(err)
	}
	return p
}

// joins makes a node join others.
func joins(others ...*peer) func(*Config) {
	return func(c *Config) {
		for _, o := range others {
			c.Join = append(c.Join, o.Status().Addr)
		}
	}
}

// liar is a transport that alters what its node passes on.
type liar struct {
	*swim.Transport
	codec *wire.Codec
	alter func(u *model.Update) *model.Update
}

func (l *liar) Send(to string, ch transport.Channel, msg []byte) error {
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

func (l *liar) SendFunc(to string, _ int, encode func([]byte) []byte) error {
	return l.Send(to, transport.Stream, encode(nil))
}

// startLiar starts a node that alters what it passes on.
func startLiar(t *testing.T, name string, join *peer, alter func(u *model.Update) *model.Update) *peer {
	t.Helper()
	sockets, err := swim.Start(t.Context(), swim.Config{Name: name, Cluster: "scuttlebutt", Bind: testutil.Loopback() + ":0", Join: []string{join.Status().Addr}, MaxStream: maxStream})
	if err != nil {
		t.Fatal(err)
	}
	return startSigned(t, name, func(c *Config) {
		c.Bind, c.Transport = "", &liar{sockets, wire.New("scuttlebutt"), alter}
	})
}

// An update that somebody alters on its way is refused, and counted, and the genuine one is taken from the
// next node that has it.
func TestAlteredUpdate(t *testing.T) {
	t.Parallel()
	amy := startSigned(t, "amy", nil)
	dir := t.TempDir()
	bob := startSigned(t, "bob", func(c *Config) { joins(amy)(c); storedIn(dir)(c) })
	mallory := startLiar(t, "mallory", amy, func(u *model.Update) *model.Update {
		if u.Replica.Node != "amy" || !bytes.Contains(u.Value, []byte("genuine")) {
			return u
		}
		altered := *u
		altered.SetValue(append(bytes.ReplaceAll(u.Value, []byte("genuine"), []byte("altered")), u.Proof()...), len(u.Proof()))
		return &altered
	})
	set(t, &amy.m, "key", "genuine")
	testutil.Eventually(t, "all have it", func() bool { return has(&bob.m, "key", "genuine")() && has(&mallory.m, "key", "genuine")() })
	if err := errors.Join(amy.Close(), bob.Close()); err != nil {
		t.Fatal(err)
	}
	carol := startSigned(t, "carol", joins(mallory))
	testutil.Eventually(t, "carol refuses what mallory passes on", func() bool { return carol.refusedFrom("mallory") > 0 })
	if v, ok := carol.m.Get("key"); ok {
		t.Errorf("carol shows %q", v)
	}
	set(t, &mallory.m, "own", "of mallory")
	testutil.Eventually(t, "carol takes what mallory writes", has(&carol.m, "own", "of mallory"))
	bob = startSigned(t, "bob", func(c *Config) { joins(carol)(c); storedIn(dir)(c) })
	testutil.Eventually(t, "carol has it from bob", has(&carol.m, "key", "genuine"))
	if n := carol.refusedFrom("bob"); n > 0 {
		t.Errorf("%d updates of bob were refused", n)
	}
}

// Who takes the name of a node, but does not have its key, writes for nobody. That does not keep the
// node from writing later.
func TestNameWithoutKey(t *testing.T) {
	t.Parallel()
	bob := startSigned(t, "bob", nil)
	impostor := startSigned(t, "amy", func(c *Config) {
		joins(bob)(c)
		c.Sign, c.Verify = signing.Key(keyOf("mallory")), nil
	})
	set(t, &impostor.m, "key", "forged")
	testutil.Eventually(t, "bob refuses it", func() bool { return bob.refusedFrom("amy") > 0 })
	if err := impostor.Close(); err != nil {
		t.Fatal(err)
	}
	amy := startSigned(t, "amy", joins(bob))
	set(t, &amy.m, "other key", "genuine")
	testutil.Eventually(t, "bob takes what amy writes", has(&bob.m, "other key", "genuine"))
	if v, ok := bob.m.Get("key"); ok {
		t.Errorf("bob shows %q", v)
	}
	if v, ok := amy.m.Get("key"); ok {
		t.Errorf("amy shows %q", v)
	}
}

// A node that does not sign is refused by those who demand it, but for what it wrote before SignedFrom. Their
// logs say what it lacks.
func TestUnsigned(t *testing.T) {
	t.Parallel()
	begin, log := time.Now().Add(-time.Hour), &journalOf{}
	amy := startSigned(t, "amy", func(c *Config) { c.Sign, c.Verify = nil, nil })
	set(t, &amy.m, "key", "value")
	bob := startSigned(t, "bob", func(c *Config) {
		joins(amy)(c)
		c.SignedFrom, c.Logger = begin, slog.New(slog.NewTextHandler(log, nil))
	})
	carol := startSigned(t, "carol", func(c *Config) { joins(amy)(c); c.SignedFrom = begin.Add(2 * time.Hour) })
	testutil.Eventually(t, "carol takes it, and bob refuses it", func() bool { return has(&carol.m, "key", "value")() && bob.refusedFrom("amy") > 0 })
	if v, ok := bob.m.Get("key"); ok {
		t.Errorf("bob shows %q", v)
	}
	testutil.Eventually(t, "bob's log says why", func() bool { return len(log.lines("set Config.Sign on its author")) > 0 })
}

// A node that others would refuse all updates of does not start.
func TestWrongKey(t *testing.T) {
	for what, tt := range map[string]struct {
		sign   func([]byte) []byte
		verify func(string, []byte, []byte) error
		from   time.Time
		is     error
		want   []string
	}{
		"the key of another node": {signing.Key(keyOf("bob")), verifies, time.Time{}, signing.ErrSignature, []string{"Config.Verify", `"amy"`}},
		"a key that was not read": {signing.Key(nil), verifies, time.Time{}, nil, []string{"Config.Sign", "check that the signing key is loaded"}},
		"the same without Verify": {signing.Key(nil), nil, time.Time{}, nil, []string{"Config.Sign", "check that the signing key is loaded"}},
		"Verify alone":            {nil, verifies, time.Time{}, nil, []string{"Config.Sign: is required when Verify is set"}},
		"SignedFrom alone":        {nil, nil, time.Now(), nil, []string{"Config.SignedFrom"}},
	} {
		n, err := Start(t.Context(), Config{Name: "amy", Bind: testutil.Loopback() + ":0", Sign: tt.sign, Verify: tt.verify, SignedFrom: tt.from})
		if err == nil {
			_ = n.Close()
			t.Errorf("with %s it starts", what)
			continue
		}
		if tt.is != nil && !errors.Is(err, tt.is) {
			t.Errorf("with %s: %v, want %v", what, err, tt.is)
		}
		for _, words := range tt.want {
			if !strings.Contains(err.Error(), words) {
				t.Errorf("with %s: %v, want %s", what, err, words)
			}
		}
	}
}
