//go:build unix

package main

import (
	"bytes"
	"crypto/rand"
	"crypto/sha256"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"syscall"
	"testing"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/gossiptest"
)

// TestMain turns the test binary into the program if a test has started it as one.
func TestMain(m *testing.M) {
	if os.Getenv("DISTRIBUTE_TEST_PROCESS") == "" {
		os.Exit(m.Run())
	}
	go func() { // the input ends if the test dies
		io.Copy(io.Discard, os.Stdin)
		os.Exit(1)
	}()
	main()
}

// A process is a running node.
type process struct {
	name, dir, gossip string
	cmd               *exec.Cmd

	mu     sync.Mutex
	output bytes.Buffer
}

func (p *process) Write(b []byte) (int, error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.output.Write(b)
}

func (p *process) printed() string {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.output.String()
}

// start starts a node on a free port, and waits until it serves.
func start(t *testing.T, name, dir string, args ...string) *process {
	t.Helper()
	p := &process{name: name, dir: dir}
	p.cmd = exec.Command(os.Args[0], append([]string{"-name", name, "-dir", dir, "-bind", "127.0.0.1:0"}, args...)...)
	p.cmd.Env, p.cmd.Stdout, p.cmd.Stderr = append(os.Environ(), "DISTRIBUTE_TEST_PROCESS=1", "GORACE=atexit_sleep_ms=0"), p, p
	_, err := p.cmd.StdinPipe()
	if err == nil {
		err = p.cmd.Start()
	}
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		if p.stop(syscall.SIGKILL); t.Failed() {
			t.Logf("output of %s:\n%s", name, p.printed())
		}
	})
	p.gossip = p.await(t, "serving name="+name+" gossip=")
	return p
}

// ownAddress returns a value for -bind with a random loopback IP address, so that no other test takes the
// port while the process restarts. On systems that have only 127.0.0.1, it uses that.
func ownAddress() string {
	var b [3]byte
	rand.Read(b[:])
	addr := fmt.Sprintf("127.%d.%d.%d:0", 1+b[0]%254, b[1], 1+b[2]%254)
	l, err := net.Listen("tcp", addr)
	if err != nil {
		return "127.0.0.1:0"
	}
	l.Close()
	return addr
}

// await waits until the process has printed a line with the given text, and returns the rest of that line.
func (p *process) await(t *testing.T, text string) (rest string) {
	t.Helper()
	gossiptest.Eventually(t, p.name+" prints "+text, func() (ok bool) {
		_, rest, _ = strings.Cut(p.printed(), text)
		rest, _, ok = strings.Cut(rest, "\n")
		return ok
	})
	return rest
}

func (p *process) stop(signal os.Signal) error {
	p.cmd.Process.Signal(signal)
	return p.cmd.Wait()
}

// leave stops the process gracefully, and returns the number of bytes that it has fetched.
func (p *process) leave(t *testing.T) (fetched int) {
	t.Helper()
	if err := p.stop(syscall.SIGTERM); err != nil {
		t.Fatalf("%s ends with %v", p.name, err)
	}
	if _, err := fmt.Sscan(p.await(t, "stopping; fetched "), &fetched); err != nil {
		t.Fatal(err)
	}
	return fetched
}

// awaitFile waits until the process has saved the file, and checks its hash.
func (p *process) awaitFile(t *testing.T, want [sha256.Size]byte) {
	t.Helper()
	p.await(t, `saved "file"`)
	data, err := os.ReadFile(filepath.Join(p.dir, "files", "file"))
	if got := sha256.Sum256(data); err != nil || got != want {
		t.Fatalf("%s saved %d bytes with hash %x (%v), want %d with hash %x", p.name, len(data), got, err, fileSize, want)
	}
}

const fileSize = 8*mib + 123

func randomFile(t *testing.T) (path string, hash [sha256.Size]byte) {
	path, data := filepath.Join(t.TempDir(), "file"), make([]byte, fileSize)
	rand.Read(data)
	if err := os.WriteFile(path, data, 0o600); err != nil {
		t.Fatal(err)
	}
	return path, sha256.Sum256(data)
}

func TestKilledPublisher(t *testing.T) {
	t.Parallel()
	file, hash := randomFile(t)
	a := start(t, "a", t.TempDir(), "-publish", file)
	b := start(t, "b", t.TempDir(), "-join", a.gossip, "-limit", "0.001") // so that its copy is due to Put
	a.await(t, "published")
	b.await(t, `saving "file"`)
	a.stop(syscall.SIGKILL)

	c := start(t, "c", t.TempDir(), "-join", b.gossip, "-probe", "100ms") // it waits until a is known to have failed
	c.awaitFile(t, hash)
}

// A publisher that has the only copy hands it off when it is told to stop.
func TestStoppedPublisher(t *testing.T) {
	t.Parallel()
	file, hash := randomFile(t)
	a := start(t, "a", t.TempDir(), "-publish", file, "-copies", "1")
	a.awaitFile(t, hash)
	b := start(t, "b", t.TempDir(), "-join", a.gossip, "-limit", "0.001")
	b.await(t, `saving "file"`)
	a.leave(t)

	c := start(t, "c", t.TempDir(), "-join", b.gossip)
	c.awaitFile(t, hash)
	b.leave(t)
	c.leave(t)
	c.await(t, "keep this node's directory")
}

func TestKilledDownloader(t *testing.T) {
	t.Parallel()
	file, hash := randomFile(t)
	a := start(t, "a", t.TempDir(), "-publish", file, "-copies", "1")
	a.awaitFile(t, hash)
	b := start(t, "b", t.TempDir(), "-join", a.gossip, "-bind", ownAddress(), "-limit", "0.001") // it pauses after the first MiB
	b.await(t, `saving "file"`)
	b.stop(syscall.SIGKILL)
	if _, err := os.Stat(filepath.Join(b.dir, "files", "file")); !errors.Is(err, fs.ErrNotExist) {
		t.Errorf("Stat of the incomplete file: %v, want ErrNotExist", err)
	}

	b = start(t, "b", b.dir, "-join", a.gossip, "-bind", b.gossip)
	b.awaitFile(t, hash)
	if got := b.leave(t); got == 0 || got > fileSize-mib {
		t.Errorf("b fetched %d bytes after its restart, want 1 to %d", got, fileSize-mib)
	}
}
