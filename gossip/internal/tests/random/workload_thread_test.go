//go:build long

package random

import (
	"cmp"
	"context"
	"encoding/binary"
	"maps"
	"slices"

	"github.com/insecure-scuttlebutt/scuttlebutt/model"
)

// threadLoad is an operation-based model in which each post replies to earlier ones. The key of an
// update is the post's ID, and its value lists the IDs of the parents.
type threadLoad struct {
	host      model.Host
	posts     map[int]*model.Update
	early     []earlyReply
	omitsDeps bool // a planted bug
}

// An earlyReply is a post that was applied while its parent was missing.
type earlyReply struct{ reply, parent int }

const postIDSize = 4

func newThread(*history, *space) workload { return &threadLoad{posts: map[int]*model.Update{}} }

func newThreadWithoutDeps(*history, *space) workload {
	return &threadLoad{posts: map[int]*model.Update{}, omitsDeps: true}
}

func postID(b []byte) int { return int(binary.BigEndian.Uint32(b)) }

func (l *threadLoad) Bind(host model.Host) error {
	l.host = host
	return nil
}

// Supersedes lets a reissued post replace its original.
func (l *threadLoad) Supersedes(a, b *model.Update) bool {
	return postID(a.Key) == postID(b.Key) && cmp.Or(cmp.Compare(a.Time, b.Time), a.Dot.Compare(b.Dot)) > 0
}

func (l *threadLoad) Apply(u *model.Update) model.Effect {
	id := postID(u.Key)
	old := l.posts[id]
	if old != nil && l.Supersedes(old, u) {
		return model.Effect{Redundant: true}
	}
	l.posts[id] = u
	if old != nil {
		return model.Effect{Superseded: []*model.Update{old}}
	}

	for parent := range slices.Chunk(u.Value, postIDSize) {
		if l.posts[postID(parent)] == nil {
			l.early = append(l.early, earlyReply{id, postID(parent)})
		}
	}
	return model.Effect{}
}

func (l *threadLoad) Discard(u *model.Update) {
	if old := l.posts[postID(u.Key)]; old != nil && old.Dot == u.Dot {
		delete(l.posts, postID(u.Key))
	}
}

func (l *threadLoad) handle() model.Handle { return l }

// write replies to the newest post, and to a random one.
func (l *threadLoad) write(ctx context.Context, e *edit) error {
	var parents []*item
	if len(e.shown) > 0 {
		parents = append(parents, e.shown[len(e.shown)-1], oneOf(e.dice, e.shown...))
	}
	id := e.add(e.newKey()).id

	return l.host.Write(ctx, true, func(tx *model.Tx) error {
		d := model.Draft{Key: binary.BigEndian.AppendUint32(nil, uint32(id))}
		for _, parent := range parents {
			if u := l.posts[parent.id]; u != nil {
				d.Value = append(d.Value, u.Key...)
				d.Deps = append(d.Deps, u.Dot)
			}
		}
		if l.omitsDeps {
			d.Deps = nil
		}
		tx.Put(d)
		return nil
	})
}

func (l *threadLoad) read() []int {
	defer l.host.RUnlock(l.host.RLock())
	return slices.Sorted(maps.Keys(l.posts))
}

// The model has no watch.
func (l *threadLoad) watch(context.Context, *watcher) {}
func (l *threadLoad) watched() []int                  { return l.read() }

// checkReplies checks that a thread has received each post after its parents.
func checkReplies(n *node, s *space) {
	l, ok := n.attached[s].workload.(*threadLoad)
	if !ok {
		return
	}

	defer l.host.RUnlock(l.host.RLock())
	for _, r := range l.early {
		reply, parent := n.history.lookup(s, r.reply), n.history.lookup(s, r.parent)
		n.report.failUnless(lostItem(parent), beforeDependency, "%v: %v came before %v", n, reply, parent)
	}
}
