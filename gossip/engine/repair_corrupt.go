package engine

import (
	"math/rand"

	"github.com/insecure-scuttlebutt/scuttlebutt/clock"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/engine/internal/updates"
	"github.com/insecure-scuttlebutt/scuttlebutt/model"
)

// Corruption is a kind of damage that [Engine.Corrupt] can inject.
type Corruption uint8

// Values of [Corruption].
const (
	// CorruptDrop removes an update from both the log and the model.
	CorruptDrop Corruption = iota
	// CorruptFlip flips one bit of an update's value, which the model shares.
	CorruptFlip
	// CorruptAdd adds an update that no node wrote.
	CorruptAdd
	// CorruptModel removes an update from the model but leaves it in the log.
	CorruptModel
)

// Corrupt damages a random retained update, for tests of repair (R12), and returns its dot. If no
// update can be damaged in that way, ok is false.
func (e *Engine) Corrupt(how Corruption, rng *rand.Rand) (d clock.Dot, ok bool) {
	var all []updates.Entry
	for _, r := range e.state.order {
		for en := range r.log.After(0) {
			if u := en.Update; e.state.spaces[u.Space].model != nil && (!u.Collectable() || how == CorruptFlip) && len(u.Value) > 0 {
				all = append(all, en)
			}
		}
	}
	if len(all) == 0 {
		return d, false
	}
	en := all[rng.Intn(len(all))]
	d = en.Update.Dot
	r := e.state.lookup(d.Replica)
	var out Output // discarded
	switch how {
	case CorruptDrop:
		e.state.discard(r, en, &out)
	case CorruptFlip:
		en.Update.Value[rng.Intn(len(en.Update.Value))] ^= 1 << rng.Intn(8)
	case CorruptModel:
		e.state.spaces[en.Update.Space].model.Discard(en.Update)
	case CorruptAdd:
		return corruptAdd(&e.state, r, en.Update, &out)
	}
	return d, true
}

// corruptAdd invents an update like u, at a version of r that is not retained.
func corruptAdd(st *state, r *replica, u *model.Update, out *Output) (clock.Dot, bool) {
	for v := clock.Version(1); v <= r.version; v++ {
		if _, ok := r.log.Get(v); ok {
			continue
		}
		added := *u
		added.Version, added.Key = v, append([]byte("made up "), u.Key...)
		st.integrate(r, st.spaces[u.Space], st.hasher.Hash(&added), out)
		return added.Dot, true
	}
	return clock.Dot{}, false
}
