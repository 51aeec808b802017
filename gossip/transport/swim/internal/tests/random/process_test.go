//go:build long

package random

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip"
	nodehook "github.com/insecure-scuttlebutt/scuttlebutt/gossip/internal/testhook"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/internal/tests/fixture"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/transport/swim"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/transport/swim/internal/testhook"
)

// A process is one run of a node. It writes its own part of the history.
type process struct {
	*record
	history *history
	host    *host
	cfg     swim.Config
	dir     string
	disk    *fixture.Disk
	clock   offsetClock

	node      *gossip.Node // nil if Start failed
	transport *swim.Transport
	observers sync.WaitGroup
	metadata  string // the latest value, or empty if a failed call has left it unknown
	versions  int    // of the metadata
}

// An offsetClock is a wall clock that is ahead by a fixed time, or behind if that is negative.
type offsetClock time.Duration

func (c offsetClock) Shows(now time.Time) time.Time { return now.Add(time.Duration(c)) }

// start starts the node, and the goroutines that record what it lists.
func (p *process) start() error {
	h := p.history
	p.host.onClose = func() { h.edit(func(now moment) { p.ended = min(p.ended, now); p.joined.close(now) }) }
	hooks := testhook.HooksOf(&p.cfg)
	hooks.Listen, hooks.Dial = p.host.listen, p.host.dial
	p.cfg.Name, p.cfg.Bind, p.cfg.MaxStream = p.name, p.addr.String(), 16<<20
	p.metadata = p.id + "/0"
	if *historyFlag {
		p.cfg.Logger = slog.New(slog.NewTextHandler(p, nil))
	}

	var err error
	if p.transport, err = swim.Start(context.Background(), p.cfg); err == nil {
		members, _ := p.transport.Members()
		for _, m := range members {
			if m.Self {
				p.incarnation = m.Incarnation
			}
		}
		cfg := gossip.Config{
			Name: p.name, Transport: p.transport, RemoveAfter: p.cfg.RemoveAfter, Metadata: []byte(p.metadata), Dir: p.dir,
		}
		if p.disk != nil {
			p.disk.Use(&cfg)
		}
		if p.clock != 0 {
			nodehook.SetClock(&cfg, p.clock)
		}
		p.node, err = gossip.Start(context.Background(), cfg)
	}
	if err != nil {
		h.notef("%s does not start: %v", p.id, err)
		p.checkStop(err)
		return err
	}
	h.notef("%s has started", p.id)
	h.edit(func(now moment) { p.ready = now })
	event := make(chan struct{}, 1)
	p.observers.Go(func() { p.recordEvents(event) })
	p.observers.Go(func() { p.recordMembers(event) })
	return nil
}

// Write adds a line of the transport's log to the history.
func (p *process) Write(line []byte) (int, error) {
	_, text, _ := bytes.Cut(bytes.TrimSpace(line), []byte(" ")) // without the time
	p.history.notef("    %s logs %s", p.id, text)
	return len(line), nil
}

// checkStop checks the reason for which the process stopped by itself.
func (p *process) checkStop(err error) {
	h, hadRival := p.history, false
	h.edit(func(moment) {
		hadRival = slices.ContainsFunc(h.processes, func(q *record) bool {
			return q != p.record && q.name == p.name && q.ended > p.started && q.started < p.ended
		})
	})
	if !hadRival || !errors.Is(err, swim.ErrNameTaken) {
		h.failf(wrongConflict, h.now(), p.name, "%s stopped with %q; another process had its name: %t", p.id, err, hadRival)
	}
}

func (p *process) recordEvents(signal chan<- struct{}) {
	for e := range p.node.MemberEvents(context.Background()) {
		p.history.edit(func(now moment) { p.events = append(p.events, sighting{Member: e.Member, at: now}) })
		select {
		case signal <- struct{}{}:
		default:
		}
	}
}

// recordMembers reads Members and Owners after every change, until the node stops.
func (p *process) recordMembers(event <-chan struct{}) {
	var members, owners []gossip.Member
	for {
		_, changed := p.transport.Members()
		newMembers, newOwners := p.node.Members(), p.node.Owners("key", 100)
		after := p.node.Members()
		if len(after) == 0 {
			break
		}
		p.history.edit(func(now moment) {
			p.members = appendChanges(p.members, members, newMembers, now)
			p.owners = appendChanges(p.owners, owners, newOwners, now)
		})
		members, owners = newMembers, newOwners
		select {
		case <-changed:
			continue // the calls may have seen different lists
		default:
		}
		for _, o := range owners {
			if same := func(m gossip.Member) bool { return m.Member == o.Member }; !isLive(o) ||
				!slices.ContainsFunc(members, same) && !slices.ContainsFunc(after, same) {
				p.history.failf(wrongOwner, p.history.now(), o.Name, "Owners of %s has %+v, but Members is %+v", p.id, o, members)
			}
		}
		select {
		case <-changed:
		case <-event:
		case <-p.node.Done():
		}
	}
	<-p.node.Done()
	if err := p.node.Err(); errors.Is(err, swim.ErrNameTaken) {
		p.history.notef("%s has given up its name", p.id)
		p.checkStop(err)
	}
}

// appendChanges appends the differences between two lists.
func appendChanges(seen []sighting, before, after []gossip.Member, now moment) []sighting {
	old := map[string]gossip.Member{}
	for _, m := range before {
		old[m.Name] = m
	}
	for _, m := range after {
		if was := old[m.Name]; was.Member != m.Member || !bytes.Equal(was.Metadata, m.Metadata) {
			seen = append(seen, sighting{Member: m, at: now})
		}
		delete(old, m.Name)
	}
	for _, name := range slices.Sorted(maps.Keys(old)) {
		seen = append(seen, sighting{Member: old[name], at: now, forgotten: true})
	}
	return seen
}

func (p *process) isRunning() (running bool) {
	p.history.edit(func(moment) { running = p.ready != never && p.ended == never })
	return running
}

func (p *process) isJoined() (joined bool) {
	p.history.edit(func(moment) { joined = p.joined.isOpen() })
	return joined
}

// lists reports whether p lists q as live.
func (p *process) lists(q *process) bool {
	return slices.ContainsFunc(p.node.Members(), func(m gossip.Member) bool { return isLive(m) && m.Incarnation == q.incarnation })
}

func (p *process) leave() {
	p.history.notef("%s leaves", p.id)
	p.history.edit(func(now moment) { p.leaving = now; p.joined.close(now) })
	ctx, cancel := context.WithTimeout(context.Background(), 30*time.Second)
	defer cancel()
	p.history.notef("%s has left: %v", p.id, p.node.Leave(ctx))
}

// crash kills the process. If its machine is unplugged too, peers get no errors on their connections.
func (p *process) crash(unplug bool) {
	p.history.notef("%s crashes (unplugged: %t)", p.id, unplug)
	p.host.onClose()
	p.host.net.change(func() { p.host.killed, p.host.suspended, p.host.unplugged = true, false, unplug })
	_ = p.node.Close()
}

func (p *process) suspend() {
	p.history.notef("%s is suspended", p.id)
	p.history.edit(func(now moment) { p.suspended.open(now); p.joined.close(now) })
	p.host.net.change(func() { p.host.suspended = true })
}

func (p *process) resume() {
	p.history.notef("%s wakes", p.id)
	p.history.edit(p.suspended.close)
	p.host.net.change(func() { p.host.suspended = false })
}

func (p *process) setMetadata() {
	p.versions++
	p.metadata = fmt.Sprint(p.id, "/", p.versions)
	ctx, cancel := context.WithTimeout(context.Background(), 10*time.Second)
	defer cancel()
	err := p.node.SetMetadata(ctx, []byte(p.metadata))
	p.history.notef("%s sets its metadata to %q: %v", p.id, p.metadata, err)
	if err != nil {
		p.metadata = ""
	}
}
