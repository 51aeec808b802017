package proof

import (
	"slices"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/message"
	"github.com/insecure-scuttlebutt/scuttlebutt/model"
)

// failuresMost is how many updates of one message, and how many proofs of several, are found bad before the rest of it
// is not looked at.
const failuresMost = 64

// Sift verifies the updates in a freshly decoded message, and removes those that fail, along with
// the updates that follow them in their batch. It returns the number of updates that it rejected,
// not counting those followers.
//
// Sift calls refuse with each update that fails and the reason. If refuse returns false, the update
// is kept. After 64 rejections, Sift rejects the remaining updates without calling refuse.
//
// The engine treats the result as a message that was cut short, and requests the missing updates in
// later exchanges, possibly from other peers.
func (r *Reader) Sift(m *message.Message, refuse func(u *model.Update, why error) bool) (bad int) {
	isBad := func(u *model.Update) bool {
		if bad < failuresMost {
			if err := r.judge(u); err == nil || !refuse(u, err) {
				return false
			}
		}
		bad++
		return true
	}
	r.failures = 0
	defer clear(r.refused)
	for i := range m.Batches {
		b := &m.Batches[i]
		r.open(b.Updates)
		n := slices.IndexFunc(b.Updates, isBad)
		if n < 0 {
			continue
		}
		b.Updates = b.Updates[:n]
		if m.Kind == message.Live {
			continue // it shows that something is missing, which the receiver fetches at once
		}
		if b.Through = b.From; n > 0 {
			b.Through = b.Updates[n-1].Version
		}
	}
	if m.Repair != nil {
		r.open(m.Repair.Updates)
		m.Repair.Updates = slices.DeleteFunc(m.Repair.Updates, isBad)
	}
	if bad == 0 {
		return 0
	}
	m.Batches = slices.DeleteFunc(m.Batches, func(b message.Batch) bool { return b.Through == b.From })
	for i := range m.Batches {
		m.Batches[i].Closed = false // what superseded the missing updates may be what was taken out
	}
	return bad
}

// judge returns why an update is not proved, nil if it is.
func (r *Reader) judge(u *model.Update) error {
	switch err := r.refused[u]; {
	case err != nil:
		return err
	case u.SharesProofs():
		return nil // open has verified them
	default:
		return r.Check(u)
	}
}

// open verifies the proofs that are of several updates together. Each of these gets its own.
func (r *Reader) open(updates []*model.Update) {
	for len(updates) > 0 {
		proof := updates[0].Proof()
		if len(proof) <= headSize || proof[1]&15 != together {
			updates = updates[1:]
			continue
		}
		// Those that follow have no proof. One that has was not proved with them.
		n, count := 0, int(proof[0])|int(proof[1]>>4)<<8+1
		r.members = r.members[:0]
		for ; n < len(updates) && len(r.members) < count && updates[n].Replica == updates[0].Replica; n++ {
			if n == 0 || updates[n].ProofSize() == 0 {
				r.members = append(r.members, updates[n])
			}
		}
		err := ErrWrong
		if r.failures < failuresMost {
			err = r.openOne(r.members, count, proof[2:headSize], proof[headSize:])
		}
		if err != nil {
			r.failures++
			for _, u := range r.members {
				r.refused[u] = err
			}
		}
		clear(r.members)
		updates = updates[n:]
	}
}

// openOne verifies a proof of so many updates.
func (r *Reader) openOne(updates []*model.Update, count int, salt, signature []byte) error {
	if len(updates) != count || count > message.MaxProved {
		return ErrWrong
	}
	r.whole.reset(count)
	leaves := r.whole.leaves()
	for i, u := range updates {
		leaves[i] = r.hasher.leaf(u, salt)
	}
	if err := r.checkRoot(updates[0].Replica.Node, salt, signature, r.whole.root()); err != nil {
		return err
	}
	r.whole.share(updates, salt, signature)
	return nil
}
