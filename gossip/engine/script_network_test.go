package engine_test

import (
	"math"
	"strings"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/engine"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/message"
)

const (
	// scriptStep is the resolution of a script's clock.
	scriptStep = 50 * time.Millisecond
	// scriptPause passes before each exchange or tick that a script asks for. It outlasts a round, the report
	// interval, and the minimum time between two repairs.
	scriptPause = 2 * time.Second
)

// partition divides the network into the sides that "|" separates, and suspends all other processes.
func (s *script) partition(args []string) {
	for _, p := range s.processes {
		p.side = 0
	}
	side := 1
	for _, arg := range args {
		if arg == "|" {
			side++
		} else {
			s.process(arg).side = side
		}
	}
}

// route returns the process with a node name that from can reach, or nil.
func (s *script) route(from *process, name string) *process {
	for _, to := range s.processes {
		hasStream := from.upstream == to || to.upstream == from
		isConnected := from.side == to.side || hasStream
		if to.name() == name && to.side != 0 && isConnected {
			return to
		}
	}
	return nil
}

// updateMembership tells each running process that the nodes on its side are alive, and that its other members have failed.
func (s *script) updateMembership() {
	for _, p := range s.processes {
		if p.side == 0 {
			continue
		}
		for _, other := range s.processes {
			_, isKnown := p.members[other.name()]
			if other.side == p.side {
				s.setPeer(p, other.name(), engine.PeerAlive)
			} else if isKnown && s.route(p, other.name()) == nil {
				s.setPeer(p, other.name(), engine.PeerFailed)
			}
		}
	}
}

// detect tells p that the named nodes have failed.
func (s *script) detect(p *process, names []string) {
	for _, name := range names {
		s.setPeer(p, name, engine.PeerFailed)
	}
}

func (s *script) setPeer(p *process, name string, state engine.PeerState) {
	if old, ok := p.members[name]; !ok || old != state {
		p.members[name] = state
		p.engine.SetPeer(s.now, name, state)
	}
}

// follow connects a follower to an upstream, with a stream that crosses partitions.
func (s *script) follow(follower, upstream *process) {
	follower.upstream = upstream
	upstream.engine.SetFollower(follower.name(), true)
	follower.engine.SetGuest(s.now, upstream.name(), true)
	follower.engine.Follow(s.now, upstream.name())
}

// run lets the running processes gossip.
func (s *script) run(d time.Duration) {
	for range d / scriptStep {
		s.now = s.now.Add(scriptStep)
		for _, p := range s.processes {
			if p.side != 0 && !s.now.Before(p.engine.Next()) {
				s.deliver(p, p.engine.Tick(s.now).Send, math.MaxInt)
			}
			p.pollSync()
		}
	}
}

// tick lets processes do their periodic work. The messages that they send are lost.
func (s *script) tick(labels []string) {
	s.now = s.now.Add(scriptPause)
	for _, label := range labels {
		s.process(label).engine.Tick(s.now)
	}
}

// exchange runs one exchange, and any resync that follows from it.
func (s *script) exchange(args []string) {
	limit := math.MaxInt
	if len(args) > 2 {
		limit = s.number(strings.TrimPrefix(args[2], "messages="))
	}
	s.now = s.now.Add(scriptPause)
	s.converse(s.process(args[0]), s.process(args[1]), limit)
}

// converse starts an exchange, and delivers at most limit messages.
func (s *script) converse(from, to *process, limit int) {
	if s.route(from, to.name()) != to {
		s.t.Fatalf("%s: %s cannot reach %s", s.pos, from.label, to.label)
	}
	s.deliver(from, from.engine.StartExchange(s.now, to.name()).Send, limit)
}

// push sends the latest write of a process on its own, as a link does.
func (s *script) push(from, to *process) {
	self := from.engine.Self()
	own := from.engine.Retained(self)
	b := batch(self, own[len(own)-1])
	b.From = b.Through - 1
	m := newMessage(message.Push, 1, b)
	m.From = self
	m.To = to.engine.Self().Epoch
	s.deliver(from, []engine.Envelope{{To: to.name(), Message: m}}, math.MaxInt)
}

// deliver delivers messages and their answers in order, without delay. All but the first limit messages are lost.
func (s *script) deliver(sender *process, messages []engine.Envelope, limit int) {
	type packet struct {
		from, to *process
		bytes    []byte
	}
	var queue []packet
	send := func(from *process, all []engine.Envelope) {
		s.printer.learn(from.engine.Self())
		for _, env := range all {
			if to := s.route(from, env.To); to != nil {
				queue = append(queue, packet{from, to, scriptCodec.Encode(env.Message)})
			}
		}
	}
	send(sender, messages)
	for i := 0; i < min(len(queue), limit); i++ {
		next := queue[i]
		m, err := scriptCodec.Decode(next.bytes)
		s.must(err)
		s.printer.message(next.from, next.to, m)
		out, err := next.to.engine.Step(s.now, m)
		s.must(err)
		send(next.to, out.Send)
	}
}
