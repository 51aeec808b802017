//go:build (long || race) && unix

// CI runs these tests only with the race detector.

package main

import (
	"crypto/rand"
	"crypto/sha256"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"testing"

	"github.com/insecure-scuttlebutt/scuttlebutt/examples/internal/proctest"
)

func TestMain(m *testing.M) { proctest.Main(m, main) }

// A process is a running node.
type process struct {
	*proctest.Process
	name, dir, gossip string
}

// start starts a node on a free port, and waits until it serves.
func start(t *testing.T, name, dir string, args ...string) *process {
	t.Helper()
	cmd := proctest.Self(t, append([]string{"-name", name, "-dir", dir, "-bind", proctest.LoopbackHost() + ":0"}, args...)...)
	p := &process{Process: proctest.Start(t, name, cmd), name: name, dir: dir}
	p.gossip = p.AwaitLine("serving name=" + name + " gossip=")
	return p
}

// leave stops the process gracefully, and returns the number of bytes that it has fetched.
func (p *process) leave(t *testing.T) (fetched int) {
	t.Helper()
	p.Terminate()
	if _, err := fmt.Sscan(p.AwaitLine("stopping; fetched "), &fetched); err != nil {
		t.Fatal(err)
	}
	return fetched
}

// awaitFile waits until the process has saved the file, and checks its hash.
func (p *process) awaitFile(t *testing.T, want [sha256.Size]byte) {
	t.Helper()
	p.AwaitLine(`saved "file"`)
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
	a.AwaitLine("published")
	b.AwaitLine(`saving "file"`)
	a.Kill()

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
	b.AwaitLine(`saving "file"`)
	a.leave(t)

	c := start(t, "c", t.TempDir(), "-join", b.gossip)
	c.awaitFile(t, hash)
	b.leave(t)
	c.leave(t)
	c.AwaitLine("keep this node's directory")
}

func TestKilledDownloader(t *testing.T) {
	t.Parallel()
	file, hash := randomFile(t)
	a := start(t, "a", t.TempDir(), "-publish", file, "-copies", "1")
	a.awaitFile(t, hash)
	b := start(t, "b", t.TempDir(), "-join", a.gossip, "-limit", "0.001") // it pauses after the first MiB
	b.AwaitLine(`saving "file"`)
	b.Kill()
	if _, err := os.Stat(filepath.Join(b.dir, "files", "file")); !errors.Is(err, fs.ErrNotExist) {
		t.Errorf("Stat of the incomplete file: %v, want ErrNotExist", err)
	}

	b = start(t, "b", b.dir, "-join", a.gossip, "-bind", b.gossip)
	b.awaitFile(t, hash)
	if got := b.leave(t); got == 0 || got > fileSize-mib {
		t.Errorf("b fetched %d bytes after its restart, want 1 to %d", got, fileSize-mib)
	}
}
