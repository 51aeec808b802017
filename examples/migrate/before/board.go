// Package before implements a board of high scores with memberlist.
package before

import (
	"context"
	"encoding/json"
	"errors"
	"io"
	"log"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/memberlist"
)

// A Board is one node's copy of the high scores.
type Board struct {
	list     *memberlist.Memberlist
	queue    memberlist.TransmitLimitedQueue
	live     atomic.Int32
	game     string
	onMember func(name, game string, live bool)

	mu   sync.Mutex
	best map[string]int
}

// Start starts a node that announces its game, and calls onMember when a member changes.
func Start(_ context.Context, name, game string, onMember func(name, game string, live bool)) (*Board, error) {
	b := &Board{game: game, onMember: onMember, best: map[string]int{}}
	cfg := memberlist.DefaultLANConfig()
	cfg.Name = name
	cfg.BindAddr = "127.0.0.1"
	cfg.BindPort = 0
	cfg.LogOutput = io.Discard
	cfg.Delegate, cfg.Events = b, b
	b.queue.RetransmitMult = cfg.RetransmitMult
	b.queue.NumNodes = func() int { return int(b.live.Load()) }
	var err error
	if b.list, err = memberlist.Create(cfg); err != nil {
		return nil, err
	}
	return b, nil
}

// Addr returns the address at which other nodes can join this one.
func (b *Board) Addr() string { return b.list.LocalNode().Address() }

// Join joins the cluster of the node at addr.
func (b *Board) Join(_ context.Context, addr string) error {
	_, err := b.list.Join([]string{addr})
	return err
}

// Submit records a score.
func (b *Board) Submit(_ context.Context, player string, score int) error {
	b.merge(map[string]int{player: score})
	return nil
}

// Best returns the player's highest score, or 0 if there is none.
func (b *Board) Best(player string) int {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.best[player]
}

// Leave leaves the cluster and stops the node.
func (b *Board) Leave(context.Context) error {
	return errors.Join(b.list.Leave(time.Minute), b.list.Shutdown())
}

// merge keeps the scores that are new records, and passes them on.
func (b *Board) merge(scores map[string]int) {
	b.mu.Lock()
	defer b.mu.Unlock()
	for player, score := range scores {
		if score > b.best[player] {
			b.best[player] = score
			b.queue.QueueBroadcast(record{player, score})
		}
	}
}

func encode(scores map[string]int) []byte {
	msg, _ := json.Marshal(scores) // cannot fail for this type
	return msg
}

// A record implements memberlist.Broadcast.
type record struct {
	player string
	score  int
}

func (r record) Message() []byte { return encode(map[string]int{r.player: r.score}) }
func (r record) Finished()       {}

func (r record) Invalidates(b memberlist.Broadcast) bool {
	old, ok := b.(record)
	return ok && old.player == r.player
}

// The remaining methods implement memberlist.Delegate and memberlist.EventDelegate.

func (b *Board) NodeMeta(int) []byte { return []byte(b.game) }

func (b *Board) GetBroadcasts(overhead, limit int) [][]byte {
	return b.queue.GetBroadcasts(overhead, limit)
}

func (b *Board) NotifyMsg(msg []byte) {
	var scores map[string]int
	if err := json.Unmarshal(msg, &scores); err != nil {
		log.Print("invalid scores: ", err)
		return
	}
	b.merge(scores)
}

func (b *Board) LocalState(bool) []byte {
	b.mu.Lock()
	defer b.mu.Unlock()
	return encode(b.best)
}

func (b *Board) MergeRemoteState(state []byte, _ bool) { b.NotifyMsg(state) }

func (b *Board) NotifyJoin(n *memberlist.Node) {
	b.live.Add(1)
	b.onMember(n.Name, string(n.Meta), true)
}

func (b *Board) NotifyUpdate(n *memberlist.Node) { b.onMember(n.Name, string(n.Meta), true) }

func (b *Board) NotifyLeave(n *memberlist.Node) {
	b.live.Add(-1)
	b.onMember(n.Name, "", false)
}
