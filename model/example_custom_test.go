package model_test

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"strconv"
	"testing"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip"
	"github.com/insecure-scuttlebutt/scuttlebutt/model"
	"github.com/insecure-scuttlebutt/scuttlebutt/model/modeltest"
)

// Records is a custom model that keeps the highest number entered under each name. The earlier
// entry wins a tie.
type Records struct {
	host model.Host
	best map[string]*model.Update // by name; each value is an integer as text
}

func (r *Records) Bind(h model.Host) error {
	if r.host != nil {
		return errors.New("records: attached already")
	}
	r.host, r.best = h, map[string]*model.Update{}
	return nil
}

// Enter records n under name. It writes nothing unless n beats the current record.
func (r *Records) Enter(ctx context.Context, name string, n int) error {
	return r.host.Write(ctx, true, func(tx *model.Tx) error {
		tx.RelyOn([]byte(name))
		if best := r.best[name]; best == nil || n > score(best) {
			tx.Put(model.Draft{Key: []byte(name), Value: strconv.AppendInt(nil, int64(n), 10)})
		}
		return nil
	})
}

// Best returns the record for name and the node that set it.
func (r *Records) Best(name string) (n int, node string) {
	defer r.host.RUnlock(r.host.RLock())
	if u := r.best[name]; u != nil {
		return score(u), u.Replica.Node
	}
	return 0, ""
}

func (r *Records) Apply(u *model.Update) model.Effect {
	name := string(u.Key)
	old := r.best[name]
	switch {
	case !isKnown(u):
		return model.Effect{} // the node retains it for a later version of this model
	case old == nil:
		r.best[name] = u
		return model.Effect{}
	case old.Dot == u.Dot:
		return model.Effect{} // already applied
	case !r.Supersedes(u, old):
		return model.Effect{Redundant: true}
	}
	r.best[name] = u
	return model.Effect{Superseded: []*model.Update{old}}
}

func (r *Records) Discard(u *model.Update) {
	if old := r.best[string(u.Key)]; old != nil && old.Dot == u.Dot {
		delete(r.best, string(u.Key))
	}
}

// Supersedes must order any two known updates with the same name. Timestamps can be equal, so the
// dots break the final tie.
func (r *Records) Supersedes(a, b *model.Update) bool {
	if !isKnown(a) || !isKnown(b) {
		return false
	}
	order := cmp.Or(cmp.Compare(score(a), score(b)), cmp.Compare(b.Time, a.Time), b.Dot.Compare(a.Dot))
	return bytes.Equal(a.Key, b.Key) && order > 0
}

// isKnown reports whether this version of the model understands u. Updates come from the
// network, so bad input must not cause a panic.
func isKnown(u *model.Update) bool {
	_, err := strconv.Atoi(string(u.Value))
	return u.Kind == 0 && err == nil
}

// score decodes the value of a known update.
func score(u *model.Update) int {
	n, _ := strconv.Atoi(string(u.Value))
	return n
}

func recordsConfig() modeltest.Config[*Records] {
	names := []string{"jump", "run"}
	return modeltest.Config[*Records]{
		New: func() *Records { return new(Records) },
		Write: func(rng *rand.Rand, r *Records) error {
			return r.Enter(context.Background(), names[rng.IntN(len(names))], rng.IntN(20))
		},
		Value: func(r *Records) any {
			all := map[string]string{}
			for _, name := range names {
				n, node := r.Best(name)
				all[name] = fmt.Sprint(n, " by ", node)
			}
			return all
		},
		ShortInput: true, // truncated keys and values must not cause a panic
	}
}

func TestRecordsKeepTheLaws(t *testing.T) {
	t.Parallel()
	cfg := recordsConfig()
	cfg.Cases = 50
	modeltest.Check(t, cfg)
}

// This example uses a custom model, Records, defined in example_custom_test.go. A custom model is
// attached like a built-in one and tested with package modeltest.
func Example_custom() {
	ctx := context.Background()
	node, err := gossip.Start(ctx, gossip.Config{Name: "a", Bind: "127.0.0.1:0"})
	if err != nil {
		panic(err)
	}
	defer node.Close()
	var records Records
	if err := node.Attach("records", &records); err != nil {
		panic(err)
	}

	for _, n := range []int{7, 9, 8} {
		if err := records.Enter(ctx, "jump", n); err != nil {
			panic(err)
		}
	}
	fmt.Println(records.Best("jump"))
	// Output: 9 a
}
