package original_test

import (
	"bufio"
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"io"
	"net"
	"os"
	"os/exec"
	"strings"
	"testing"

	"go.uber.org/goleak"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/gossiptest"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/internal/util/oserr"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/original"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/transport/memnet"
	"github.com/insecure-scuttlebutt/scuttlebutt/model"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

// peers is a Node.js process that runs replicas of the npm modules.
type peers struct {
	t         *testing.T
	to        io.Writer
	responses *bufio.Reader
}

// startPeers starts the process. If the modules are not installed, it skips the test.
func startPeers(t *testing.T) *peers {
	t.Helper()
	node, err := exec.LookPath("node")
	if err == nil {
		_, err = os.Stat("testdata/peer/node_modules/scuttlebutt")
	}
	if err != nil {
		t.Skipf("NOT TESTED against the npm module, which is not installed (%v). Get Node.js, and run: npm ci --ignore-scripts --prefix gossip/original/testdata/peer", err) // CI installs them
	}
	cmd := exec.CommandContext(t.Context(), node, "testdata/peer/peer.js")
	cmd.Stderr = os.Stderr
	to, err := cmd.StdinPipe()
	if err != nil {
		t.Fatal(err)
	}
	from, err := cmd.StdoutPipe()
	if err != nil {
		t.Fatal(err)
	}
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		to.Close()
		cmd.Wait()
	})
	return &peers{t, to, bufio.NewReader(from)}
}

// call sends a request to peer.js and returns the result.
func (p *peers) call(request ...any) any {
	p.t.Helper()
	b, err := json.Marshal(request)
	if err != nil {
		p.t.Fatal(err)
	}
	if _, err := p.to.Write(append(b, '\n')); err != nil {
		p.t.Fatal(err)
	}
	line, err := p.responses.ReadBytes('\n')
	if err != nil {
		p.t.Fatalf("%s: %v", b, err)
	}
	var answer struct {
		Value any
		Error string
	}
	if err := json.Unmarshal(line, &answer); err != nil || answer.Error != "" {
		p.t.Fatalf("%s: %s, %v", b, line, err)
	}
	return answer.Value
}

// serve listens on a loopback port, and calls sync for each connection until the test ends.
func serve(t *testing.T, sync func(net.Conn) error) (port int) {
	t.Helper()
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	ended := make(chan struct{})
	t.Cleanup(func() {
		l.Close()
		<-ended
	})
	go func() {
		defer close(ended)
		for {
			conn, err := l.Accept()
			if err != nil {
				return
			}
			go func() {
				defer conn.Close()
				if err := sync(conn); err != nil && t.Context().Err() == nil && !isDisconnect(err) {
					t.Errorf("Sync: %v", err)
				}
			}()
		}
	}()
	return l.Addr().(*net.TCPAddr).Port
}

// pipe returns both ends of a TCP connection.
func pipe(t testing.TB) (ours, theirs net.Conn) {
	t.Helper()
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer l.Close()
	if theirs, err = net.Dial("tcp", l.Addr().String()); err != nil {
		t.Fatal(err)
	}
	if ours, err = l.Accept(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		ours.Close()
		theirs.Close()
	})
	return ours, theirs
}

// isDisconnect reports whether err means that the peer has closed its socket.
func isDisconnect(err error) bool {
	return errors.Is(err, io.ErrUnexpectedEOF) || oserr.Hangup.MatchText(err.Error())
}

// handle is the interface that Map, Events, and Doc share.
type handle interface {
	model.Handle
	Sync(ctx context.Context, rw io.ReadWriter, cfg original.SyncConfig) error
}

// stream combines a peer's input and output.
type stream struct {
	io.Reader
	io.Writer
}

const peerHeader, syncLine = `{"id":"X","clock":{}}`, `"SYNC"`

// attach attaches m to a new node, and returns m.
func attach[M model.Handle](t *testing.T, m M) M {
	t.Helper()
	if err := gossiptest.Start(t, "a").Node("a").Attach("document", m); err != nil {
		t.Fatal(err)
	}
	return m
}

// exchange syncs m with a peer that sends the given lines. It returns the lines that m sends after
// its header.
func exchange(t *testing.T, m handle, cfg original.SyncConfig, lines ...string) ([]string, error) {
	t.Helper()
	var out bytes.Buffer
	err := m.Sync(t.Context(), stream{strings.NewReader(strings.Join(lines, "\n")), &out}, cfg)
	header, rest, _ := strings.Cut(out.String(), "\n")
	if !strings.HasPrefix(header, `{"id":"a/`) || !strings.Contains(header, `"clock":{`) {
		t.Errorf("got the header %s, want the ID of node a and a clock", header)
	}
	return strings.Split(strings.TrimSpace(rest), "\n"), err
}

// startMap starts a node with a map on an in-memory network.
func startMap(t *testing.T, network *memnet.Network, name string) *original.Map[string] {
	t.Helper()
	return startMapWith(t, network, gossip.Config{Name: name})
}

func startMapWith(t *testing.T, network *memnet.Network, cfg gossip.Config) *original.Map[string] {
	t.Helper()
	endpoint, err := network.Join(cfg.Name)
	if err != nil {
		t.Fatal(err)
	}
	cfg.Transport = endpoint
	node, err := gossip.Start(t.Context(), cfg)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { node.Close() })
	m := new(original.Map[string])
	if err := node.Attach("document", m); err != nil {
		t.Fatal(err)
	}
	return m
}
