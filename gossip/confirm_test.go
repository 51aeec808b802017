package gossip

import (
	"context"
	"errors"
	"strings"
	"testing"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/clock"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/engine"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/internal/bubble"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/transport/memnet"
)

// within returns a context that ends after so long.
func within(t *testing.T, d time.Duration) context.Context {
	ctx, cancel := context.WithTimeout(t.Context(), d)
	t.Cleanup(cancel)
	return ctx
}

// A node with a disk confirms what is stored there, and nothing while that fails.
func TestConfirmStored(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		net := memnet.New(memnet.Config{})
		var disk faults
		a, b := startOn(t, net, "a"), startOn(t, net, "b", storedIn(t.TempDir()), disk.through)
		eventually(t, time.Minute, "they know each other", func() bool { return a.Status().Peers == 1 })
		release := disk.hold()
		set(t, &a.m, "k", "slow")
		eventually(t, time.Minute, "b shows it", has(&b.m, "k", "slow"))
		if err := Confirm(within(t, time.Minute), a.Node, 2); err == nil {
			t.Error("confirmed what is not stored")
		}
		release()
		if err := Confirm(within(t, time.Minute), a.Node, 2); err != nil {
			t.Error(err)
		}
		disk.set(errors.New("on fire"))
		set(t, &a.m, "k", "failed")
		eventually(t, time.Minute, "b shows it", has(&b.m, "k", "failed"))
		if err := Confirm(within(t, time.Minute), a.Node, 2); err == nil {
			t.Error("confirmed while the disk fails")
		}
		disk.set(nil)
		if err := Confirm(within(t, time.Minute), a.Node, 2); err != nil {
			t.Errorf("the disk works again: %v", err)
		}
	})
}

// Tokens are small, go into a cookie as they are, and nothing else passes for one.
func TestToken(t *testing.T) {
	t.Parallel()
	const most = 1<<48 - 1
	entry := func(epoch uint64, version uint64) engine.DigestEntry {
		var d engine.DigestEntry
		d.Replica.Epoch, d.Version = epoch, clock.Version(version)
		return d
	}
	name := strings.Repeat("n", 128)
	for _, written := range [][]engine.DigestEntry{nil, {entry(1_700_000_000_000, 12_345)}, {entry(most-2, most), entry(most-1, most), entry(most, most)}} {
		token := encodeToken("c", name, written)
		if len(token) > 110 || strings.Trim(token, "0123456789abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ-_") != "" {
			t.Errorf("%d characters: %s", len(token), token)
		}
		got, err := decodeToken("c", token)
		if err != nil || len(got) != len(written) {
			t.Fatalf("%s: %v, %v", token, got, err)
		}
		for i, w := range got {
			if w.epoch != written[i].Replica.Epoch || w.upTo != written[i].Version || w.node != string(hashOfNode("c", name)) {
				t.Errorf("%s: got %v, want %v", token, w, written[i])
			}
		}
		for i := range token {
			other := byte('A')
			if token[i] == other {
				other = 'B'
			}
			if _, err := decodeToken("c", token[:i]+string(other)+token[i+1:]); !errors.Is(err, ErrToken) {
				t.Errorf("%s with another character %d: %v", token, i, err)
			}
			if _, err := decodeToken("c", token[:i]); !errors.Is(err, ErrToken) {
				t.Errorf("%s: %v", token[:i], err)
			}
		}
		for what, bad := range map[string]string{"another cluster": token, "newer release": "2" + token[1:], "too long": strings.Repeat(token, 20)} {
			if _, err := decodeToken("d", bad); !errors.Is(err, ErrToken) || !strings.Contains(err.Error(), what) {
				t.Errorf("%s: %v", what, err)
			}
		}
	}
}
