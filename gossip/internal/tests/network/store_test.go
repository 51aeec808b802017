package network

import (
	"bufio"
	"context"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/internal/tests/fixture"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/internal/testutil"
	"github.com/insecure-scuttlebutt/scuttlebutt/model"
)

// writerEnv selects a child process with the arguments "name directory seed", where the seed "-"
// means none. It starts a node with a store, and prints its address and the number of consecutive
// keys of its own that it found. Then it writes keys until it is killed, and prints the number of
// each.
const writerEnv = "GOSSIP_TEST_WRITER"

func runWriter(what string) error {
	var name, dir, seed string
	if _, err := fmt.Sscan(what, &name, &dir, &seed); err != nil {
		return fmt.Errorf("%s=%q: %w", writerEnv, what, err)
	}
	c := gossip.Config{Name: name, Bind: testutil.Loopback() + ":0", Dir: dir, Flow: gossip.FlowOff}
	if seed != "-" {
		c.Join = []string{seed}
	}
	n, err := gossip.Start(context.Background(), c)
	if err != nil {
		return err
	}
	defer n.Close()
	var m model.Map[int]
	if err := n.Attach("map", &m); err != nil {
		return err
	}
	key := func(i int) string { return fmt.Sprintf("%s/%d", name, i) }
	last := 0
	for _, found := m.Get(key(1)); found; _, found = m.Get(key(last + 1)) {
		last++
	}
	fmt.Println(n.Status().Addr, last)
	for {
		last++
		if err := m.Set(context.Background(), key(last), last); err != nil {
			return err
		}
		fmt.Println(last)
	}
}

// A writerProcess is a child process that runs runWriter.
type writerProcess struct {
	cmd          *exec.Cmd
	addr         string
	found        int          // number of its keys that it found at the start
	acknowledged atomic.Int64 // the last key that it has printed
	reader       sync.WaitGroup
}

func startWriter(t *testing.T, name, dir, seed string) *writerProcess {
	t.Helper()
	v := &writerProcess{cmd: childCommand(t, writerEnv, name, filepath.Join(dir, name), seed)}
	out, err := v.cmd.StdoutPipe()
	fixture.Must(t, err)
	fixture.Must(t, v.cmd.Start())
	in := bufio.NewReader(out)
	if _, err := fmt.Fscanln(in, &v.addr, &v.found); err != nil {
		t.Fatalf("%s did not start: %v", name, err)
	}
	v.reader.Go(func() {
		for {
			line, err := in.ReadString('\n')
			if err == io.EOF {
				return // the last line may be cut off
			}
			var key int64
			if _, err := fmt.Sscan(line, &key); err != nil {
				return
			}
			v.acknowledged.Store(key)
		}
	})
	return v
}

// kill ends the process at once, and returns the last key that it acknowledged.
func (v *writerProcess) kill(t *testing.T) int {
	t.Helper()
	fixture.Must(t, v.cmd.Process.Kill())
	v.reader.Wait()
	_ = v.cmd.Wait() // it was killed
	return int(v.acknowledged.Load())
}

// seedOf returns the address of a running process other than all[i], or "-" if there is none.
func seedOf(all []*writerProcess, i int) string {
	for j, v := range all {
		if v != nil && j != i {
			return v.addr
		}
	}
	return "-"
}

// A Start that fails after it has opened the store leaves no time for a background snapshot. The
// directory must still stay small.
func TestFailedStartsKeepDirSmall(t *testing.T) {
	dir := t.TempDir()
	a := fixture.StartAlone(t, "a", fixture.Dir(dir))
	for i := range 10 {
		a.Set(t, fmt.Sprint(i), "v")
	}
	fixture.Must(t, a.Close())
	taken := fixture.Listen(t, "other")
	for i := range 20 {
		if n, err := gossip.Start(t.Context(), gossip.Config{Name: "a", Dir: dir, Bind: taken.Addr()}); err == nil {
			n.Close()
			t.Fatal("the node started on a port that is taken")
		}
		entries, err := os.ReadDir(dir)
		size := int64(0)
		for _, e := range entries {
			if info, err := e.Info(); err == nil {
				size += info.Size()
			}
		}
		if err != nil || size > 256<<10 || len(entries) > 9 {
			t.Fatalf("start %d: %v take %d bytes, error %v; want at most 9 files and 256 KiB", i, entries, size, err)
		}
	}
	if a = fixture.StartAlone(t, "a", fixture.Dir(dir)); a.Map.Len() != 10 {
		t.Errorf("there are %d keys, want 10", a.Map.Len())
	}
}
