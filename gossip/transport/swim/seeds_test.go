package swim_test

import (
	"bytes"
	"context"
	"log/slog"
	"net"
	"net/netip"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/internal/testutil"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/transport"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/transport/swim"
)

// journal keeps what is logged.
type journal struct {
	mu  sync.Mutex
	buf bytes.Buffer
}

func (j *journal) Write(b []byte) (int, error) {
	j.mu.Lock()
	defer j.mu.Unlock()
	return j.buf.Write(b)
}

// lines returns the lines that have certain words.
func (j *journal) lines(words string) (list []string) {
	j.mu.Lock()
	defer j.mu.Unlock()
	for l := range strings.Lines(j.buf.String()) {
		if strings.Contains(l, words) {
			list = append(list, l)
		}
	}
	return list
}

func (j *journal) logger() *slog.Logger {
	return slog.New(slog.NewTextHandler(j, &slog.HandlerOptions{Level: slog.LevelWarn}))
}

// TestJoinFails: a node that no seed leads to its cluster says so, once, with the reason for
// each seed.
func TestJoinFails(t *testing.T) {
	t.Parallel()
	virtual(t, func(t *testing.T, nw network) {
		other := nw.config("other")
		other.Key = []byte("0123456789abcdef")
		sealed := start(t, other)
		plain := start(t, nw.config("plain"))
		other = nw.config("prod")
		other.Cluster, other.Key = "prod", []byte("fedcba9876543210")
		prod := start(t, other)
		silent := nw.silent()
		nobody := nw.NewAddr().String()

		var j journal
		cfg := nw.config("node", nobody, sealed.Addr(), plain.Addr(), prod.Addr(), silent)
		cfg.Key, cfg.Logger, cfg.TCPTimeout = other.Key, j.logger(), 200*time.Millisecond
		node := start(t, cfg)
		want := map[string]string{
			nobody:        "connection refused",
			sealed.Addr(): "the seed uses another key",
			plain.Addr():  "the seed uses another key, or only one of the two nodes has a key",
			prod.Addr():   `the seed is a member of another cluster: "prod"`,
			silent:        "there was no answer in time",
		}
		testutil.Eventually(t, "the first attempt is over", func() bool { return len(node.FailedSeeds()) > 0 })
		failed := node.FailedSeeds()
		if len(failed) != len(want) {
			t.Errorf("%d seeds failed, want %d: %v", len(failed), len(want), failed)
		}
		for _, f := range failed {
			if cause := want[f.Seed]; cause == "" || !strings.Contains(f.Cause, cause) {
				t.Errorf("%s: %q, want %q", f.Seed, f.Cause, cause)
			}
			if f.Foreign != strings.Contains(f.Cause, "another") {
				t.Errorf("%v: foreign %v", f, f.Foreign)
			}
		}
		before := node.Counters()["joins_failed"]
		testutil.Eventually(t, "there were more attempts", func() bool { return node.Counters()["joins_failed"] > before+2*uint64(len(want)) })
		told := j.lines("serving alone, trying again")
		if len(told) != 1 {
			t.Fatalf("told %d times, want once: %q", len(told), told)
		}
		for _, f := range failed {
			if !strings.Contains(strings.ReplaceAll(told[0], `\"`, `"`), f.String()) {
				t.Errorf("%q is not in %s", f, told[0])
			}
		}
		cfg = nw.config("seed")
		cfg.Bind, cfg.Key = nobody, other.Key
		start(t, cfg)
		await(t, node, "seed", transport.Alive)
		if failed := node.FailedSeeds(); len(failed) > 0 {
			t.Errorf("not alone any more, but %v", failed)
		}
	})
}

// The errors of the real resolver and of real sockets are reported as causes, too.
func TestJoinFailsOnRealSockets(t *testing.T) {
	t.Parallel()
	// The local port of a connection refuses other connections, and cannot be taken.
	c, err := dialTCP(t.Context(), openPort(t).tcp.Addr().String())
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()
	want := map[string]string{c.LocalAddr().String(): "connection refused", "name.invalid:7946": "the name does not resolve"}
	var j journal
	cfg := fast("node", c.LocalAddr().String(), "name.invalid:7946")
	cfg.Logger = j.logger()
	node := start(t, cfg)
	testutil.Eventually(t, "the failure is logged", func() bool { return len(j.lines("serving alone, trying again")) > 0 })
	failed, told := node.FailedSeeds(), j.lines("serving alone, trying again")[0]
	if len(failed) != len(want) {
		t.Errorf("%d seeds failed, want %d: %v", len(failed), len(want), failed)
	}
	for _, f := range failed {
		if cause := want[f.Seed]; cause == "" || !strings.Contains(f.Cause, cause) || f.Foreign || !strings.Contains(told, cause) {
			t.Errorf("%+v, logged as %q; want the cause %q, and not foreign", f, told, cause)
		}
	}
}

// A node that is alone because nobody is to be sought says which case it is.
func TestNoSeeds(t *testing.T) {
	t.Parallel()
	virtual(t, func(t *testing.T, nw network) {
		own := nw.NewAddr().String()
		for want, join := range map[string][]string{
			"there are no seeds":             nil,
			"all seeds are this node itself": {own, own},
		} {
			var j journal
			cfg := nw.config("node", join...)
			if join != nil {
				cfg.Bind = own
			}
			cfg.Logger = slog.New(slog.NewTextHandler(&j, nil))
			start(t, cfg)
			testutil.Eventually(t, "it is told: "+want, func() bool { return len(j.lines(want)) > 0 })
			if told := j.lines("waiting for others"); len(told) != 1 {
				t.Errorf("with seeds %q: %q", join, told)
			}
		}
	})
}

// TestSlowName: a seed whose name is not resolved in time keeps nobody from the others.
func TestSlowName(t *testing.T) {
	serveNames(t, netip.MustParseAddr("127.0.0.1"))
	answer := make(chan struct{})
	server := *names.Load()
	askNames(func(ctx context.Context, network, addr string) (net.Conn, error) {
		<-answer
		return server(ctx, network, addr)
	})
	release := sync.OnceFunc(func() { close(answer) })
	defer release()

	a := start(t, fast("a"))
	cfg := fast("b", "slow.example:"+openPort(t).number(), a.Addr())
	cfg.JoinTimeout = time.Hour // it would wait for the name
	ctx, cancel := context.WithTimeout(context.Background(), testutil.Timeout)
	defer cancel()
	b, err := swim.Start(ctx, cfg)
	if err != nil {
		t.Fatal(err)
	}
	defer kill(b)
	if ctx.Err() != nil {
		t.Error("Start waited for the name")
	}
	if got := alive(b); len(got) != 2 {
		t.Errorf("after Start members are %q, want a and b", got)
	}
	release()
}
