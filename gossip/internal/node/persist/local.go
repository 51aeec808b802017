package persist

import (
	"context"
	"slices"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/internal/store/disk"
	"github.com/insecure-scuttlebutt/scuttlebutt/model"
)

// NoteLocal records that the changes up to a position include a local write, or the updates that
// made one unnecessary. The ordering lock must be held.
func (s *Store) NoteLocal(at disk.Position) {
	if at != (disk.Position{}) && at != s.LatestLocal() {
		s.local.Store(at)
	}
}

// noteRecovered calls NoteLocal if the updates include a write from another incarnation of this
// node, such as one that a crash has lost and a peer has sent back.
func (s *Store) noteRecovered(updates []*model.Update, at disk.Position) {
	// The node gives up its first incarnation if an earlier process has used that ID too.
	keepsOpener := s.core.Engine.Self() == s.opener
	isRecovered := func(u *model.Update) bool {
		isOwn := keepsOpener && u.Replica.Epoch == s.opener.Epoch
		return !isOwn && u.Replica.Node == s.opener.Node
	}
	if slices.ContainsFunc(updates, isRecovered) {
		s.NoteLocal(at)
	}
}

// LatestLocal returns the latest position that was passed to NoteLocal.
func (s *Store) LatestLocal() disk.Position {
	at, _ := s.local.Load().(disk.Position)
	return at
}

// Ensure is like Wait, but if an attempt to store the changes has failed, it makes another.
func (s *Store) Ensure(ctx context.Context, at disk.Position) error {
	if s.Wait(ctx, at) == nil {
		return nil
	}
	return s.Flush(ctx)
}
