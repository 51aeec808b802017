package pack

import (
	"slices"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/message"
	"github.com/insecure-scuttlebutt/scuttlebutt/model"
)

// IsJoined reports whether two updates of one replica belong to the same atomic write (R15). Only
// such updates share a timestamp.
func IsJoined(a, b *model.Update) bool { return a.Time == b.Time }

// WriteSize returns an upper bound on the encoded size of a write that consists of before and u.
func WriteSize(codec message.Codec, before []*model.Update, u *model.Update) int {
	size := codec.UpdateSize(u)
	for _, u := range before {
		size += codec.UpdateSize(u)
	}
	return size
}

// WholeBefore returns how many of a replica's updates can be sent without next, the update that
// follows them. It excludes those that belong to the same write as next.
func WholeBefore(updates []*model.Update, next *model.Update) int {
	n := len(updates)
	for n > 0 && IsJoined(updates[n-1], next) {
		n--
	}
	return n
}

// continuesWrite reports whether u belongs to the same write as the last update of b.
func (p *Builder) continuesWrite(b *message.Batch, u *model.Update) bool {
	n := len(b.Updates)
	return n > 0 && n < message.MaxBatch && !p.packer.SplitWrites && IsJoined(b.Updates[n-1], u)
}

// isAlone reports whether the message holds only the write of u, which is then sent regardless of
// the budget (R2).
func (p *Builder) isAlone(b *message.Batch, u *model.Update) bool {
	return p.updates == 0 || p.updates == len(b.Updates) && !p.packer.SplitWrites && IsJoined(b.Updates[0], u)
}

// removeWrite removes the earlier updates of u's write from b, the last batch, because u does not
// fit. They stay if the message holds nothing else: a write that fits in no message is split.
func (p *Builder) removeWrite(b *message.Batch, u *model.Update) {
	if p.packer.SplitWrites || len(p.batches) == 1 && p.isAlone(b, u) {
		return
	}
	n := WholeBefore(b.Updates, u)
	if n == len(b.Updates) {
		return
	}
	p.updates -= len(b.Updates) - n
	b.Updates = slices.Delete(b.Updates, n, len(b.Updates))
	if b.Through = b.From; n > 0 {
		b.Through = b.Updates[n-1].Version
	}
	m := *p.m
	m.Batches = p.batches
	p.size, p.sizer = p.packer.Codec.Size(&m), nil
}
