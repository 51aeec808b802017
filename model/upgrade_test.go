//go:build long || race

package model_test

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"regexp"
	"strconv"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/gossiptest"
	"github.com/insecure-scuttlebutt/scuttlebutt/model"
	"github.com/insecure-scuttlebutt/scuttlebutt/model/modeltest"
)

// otherRecords is a version of Records with another decoder.
type otherRecords struct {
	Records
	decode func(value string) (n float64, isKnown bool)
}

// decodeFraction is the decoder of the next version.
func decodeFraction(value string) (float64, bool) {
	n, err := strconv.ParseFloat(value, 64)
	return n, err == nil
}

// decodeUnknownAsZero is the decoder of a version that cannot be upgraded.
func decodeUnknownAsZero(value string) (float64, bool) {
	n, _ := strconv.Atoi(value)
	return float64(n), true
}

func (r *otherRecords) Supersedes(a, b *model.Update) bool {
	x, knowsA := r.decode(string(a.Value))
	y, knowsB := r.decode(string(b.Value))
	order := cmp.Or(cmp.Compare(x, y), cmp.Compare(b.Time, a.Time), b.Dot.Compare(a.Dot))
	return knowsA && knowsB && bytes.Equal(a.Key, b.Key) && order > 0
}

func (r *otherRecords) Apply(u *model.Update) (effect model.Effect) {
	if _, ok := r.decode(string(u.Value)); !ok {
		return effect
	}
	if old := r.best[string(u.Key)]; old != nil && old.Dot != u.Dot {
		if r.Supersedes(old, u) {
			return model.Effect{Redundant: true}
		}
		effect.Superseded = []*model.Update{old}
	}
	r.best[string(u.Key)] = u
	return effect
}

func (r *otherRecords) enterJump(value string) error {
	return r.host.Write(ctx, true, func(tx *model.Tx) error {
		tx.Put(model.Draft{Key: []byte("jump"), Value: []byte(value)})
		return nil
	})
}

func (r *otherRecords) bestJump() string {
	defer r.host.RUnlock(r.host.RLock())
	if u := r.best["jump"]; u != nil {
		return string(u.Value)
	}
	return ""
}

// otherRecordsConfig writes integers in the given format.
func otherRecordsConfig(decode func(string) (float64, bool), format string) modeltest.Config[*otherRecords] {
	return modeltest.Config[*otherRecords]{
		New: func() *otherRecords { return &otherRecords{decode: decode} },
		Write: func(rng *rand.Rand, r *otherRecords) error {
			return r.enterJump(fmt.Sprintf(format, rng.IntN(20)))
		},
		Value: func(r *otherRecords) any { return r.bestJump() },
		Cases: 20,
	}
}

func TestRecordsCanBeUpgraded(t *testing.T) {
	t.Parallel()
	before := recordsConfig()
	before.Cases = 20
	modeltest.CheckUpgrade(t, before, otherRecordsConfig(decodeFraction, "%d.5"))
}

func TestScoringUnknownValuesIsCaught(t *testing.T) {
	t.Parallel()
	err := modeltest.RunUpgrade(otherRecordsConfig(decodeUnknownAsZero, "%d"), otherRecordsConfig(decodeFraction, "%d.5"))
	if f, ok := errors.AsType[*modeltest.Failure](err); !ok || f.Law != modeltest.Compatibility {
		t.Errorf("got %v, want a failure of compatibility", err)
	}
}

// A value in the new format survives on an old node, which logs the space that differs.
func TestRecordsSurviveRollingUpgrade(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		var log strings.Builder
		logger := slog.New(slog.NewTextHandler(&log, nil))
		c := gossiptest.StartWith(t, func(string) gossip.Config { return gossip.Config{Logger: logger} }, "a", "b")
		a, b := c.Node("a"), c.Node("b")
		first, old := &otherRecords{decode: decodeFraction}, new(Records)
		must(t, a.Attach("equal", new(Records)), b.Attach("equal", new(Records)))
		must(t, a.Attach("records", first), b.Attach("records", old))
		must(t, old.Enter(ctx, "jump", 10))
		c.Agree()

		must(t, first.enterJump("20.5"))
		time.Sleep(2 * time.Minute)
		second := &otherRecords{decode: decodeFraction}
		must(t, b.Detach("records"), b.Attach("records", second))
		c.Agree()
		if x, y := first.bestJump(), second.bestJump(); x != "20.5" || y != "20.5" {
			t.Errorf("the nodes have %q and %q, want 20.5", x, y)
		}

		must(t, a.Close(), b.Close())
		if want := regexp.MustCompile("state mismatch.* space=records"); !want.MatchString(log.String()) {
			t.Errorf("the log does not match %q:\n%s", want, &log)
		}
	})
}
