//go:build long && unix

package e2e

import (
	"io"
	"net"
	"sync"
	"testing"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/gossiptest"
)

// relay forwards TCP and UDP to a daemon's gossip port, and can be cut. While it is cut, it keeps
// its sockets and drops what arrives. A closed port may be impossible to reopen, if only because a
// process that another test has just forked holds the socket until its exec.
type relay struct {
	t       *testing.T
	tcp     net.Listener
	udp     net.PacketConn
	backend string // where the daemon listens
	mu      sync.Mutex
	path    *relayPath    // nil while cut
	marker  string        // source address of heal's marker datagrams
	dropped chan struct{} // closed when a marker arrives; nil unless heal is waiting
}

// relayPath holds the connections that the next cut closes.
type relayPath struct {
	cut  bool
	open map[net.Conn]bool // TCP, both sides
}

// startBehindRelay starts a daemon that other daemons reach through a relay.
func startBehindRelay(t *testing.T, name string, args ...string) (*process, *relay) {
	t.Helper()
	r := newRelay(t)
	return startDaemon(t, name, append(args, "-bind", r.backend, "-advertise", r.tcp.Addr().String())...), r
}

// newRelay starts a relay, and chooses the address of its daemon.
func newRelay(t *testing.T) *relay {
	t.Helper()
	r := &relay{t: t}
	r.tcp, r.udp = listenBoth(t)
	r.backend = freeAddr(t)
	out, err := net.Dial("udp", r.backend)
	if err != nil {
		t.Fatal(err)
	}
	r.pass()
	t.Cleanup(func() {
		r.cut()
		r.tcp.Close()
		r.udp.Close()
		out.Close()
	})
	go r.forward(out)
	go r.accept()
	return r
}

// cut closes all connections, and drops all traffic until heal is called.
func (r *relay) cut() {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.path == nil {
		return
	}
	for c := range r.path.open {
		c.Close()
	}
	r.path.cut, r.path = true, nil
}

// heal ends a cut. It first sends a marker over UDP and TCP, to make sure that all traffic that was
// queued during the cut has been dropped.
func (r *relay) heal() {
	r.t.Helper()
	udp, err := net.Dial("udp", r.udp.LocalAddr().String())
	if err != nil {
		r.t.Fatal(err)
	}
	defer udp.Close()
	dropped := make(chan struct{})
	r.mu.Lock()
	r.marker, r.dropped = udp.LocalAddr().String(), dropped
	r.mu.Unlock()
	gossiptest.Eventually(r.t, "the relay drops the last datagram", func() bool {
		udp.Write([]byte("last")) // lost if the socket buffer is full
		select {
		case <-dropped:
			return true
		default:
			return false
		}
	})
	tcp, err := net.Dial("tcp", r.tcp.Addr().String())
	if err != nil {
		r.t.Fatal(err)
	}
	defer tcp.Close()
	io.Copy(io.Discard, tcp) // the relay closes it after all earlier connections
	r.pass()
}

func (r *relay) pass() {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.path = &relayPath{open: map[net.Conn]bool{}}
}

// forward forwards datagrams.
func (r *relay) forward(out net.Conn) {
	for b := make([]byte, 1<<16); ; {
		n, from, err := r.udp.ReadFrom(b)
		if err != nil {
			return
		}
		r.mu.Lock()
		cut, last := r.path == nil, r.marker == from.String()
		if last && r.dropped != nil {
			close(r.dropped)
			r.dropped = nil
		}
		r.mu.Unlock()
		if !cut && !last {
			out.Write(b[:n]) // fails while the daemon is down, which loses the datagram
		}
	}
}

func (r *relay) accept() {
	for {
		in, err := r.tcp.Accept()
		if err != nil {
			return
		}
		r.mu.Lock()
		p := r.path
		r.mu.Unlock()
		if p == nil {
			in.Close()
			continue
		}
		go r.proxy(p, in)
	}
}

// proxy forwards one connection.
func (r *relay) proxy(p *relayPath, in net.Conn) {
	defer in.Close()
	out, err := net.Dial("tcp", r.backend)
	if err != nil {
		return
	}
	defer out.Close()
	r.mu.Lock()
	cut := p.cut
	if !cut {
		p.open[in], p.open[out] = true, true
	}
	r.mu.Unlock()
	if cut {
		return
	}
	back := make(chan struct{})
	go func() {
		defer close(back)
		io.Copy(in, out)
		in.(*net.TCPConn).CloseWrite()
	}()
	io.Copy(out, in)
	out.(*net.TCPConn).CloseWrite()
	<-back
	r.mu.Lock()
	delete(p.open, in)
	delete(p.open, out)
	r.mu.Unlock()
}
