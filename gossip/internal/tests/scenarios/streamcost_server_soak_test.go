//go:build soak && long && unix

package scenarios

import (
	"fmt"
	"io"
	"net"
	"os"
	"os/exec"
	"runtime"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip"
)

const (
	serveEnv  = "STREAMCOST_SERVE"  // if set, this process runs the servers
	serverEnv = "STREAMCOST_SERVER" // if set, it runs the clients instead, which dial this address
)

// rerun returns a command that runs the current subtest with one more environment variable.
func rerun(t *testing.T, variable string) *exec.Cmd {
	t.Helper()
	cmd := exec.CommandContext(t.Context(), os.Args[0], "-test.run", strings.ReplaceAll(t.Name(), "/", "$/")+"$")
	cmd.Env = append(os.Environ(), variable, "GOGC=100") // the default, which TestMain would raise
	cmd.Stdout = os.Stdout
	cmd.Stderr = os.Stderr
	return cmd
}

// TestMeasureServers runs in real time. The servers of each case have their own process, so that
// neither the clients nor earlier cases count.
func TestMeasureServers(t *testing.T) {
	eachFleet(t, 1000, func(t *testing.T, n int, client gossip.SyncConfig) {
		if addr := os.Getenv(serverEnv); addr != "" {
			runClients(t, addr, n, client)
			return
		}
		if os.Getenv(serveEnv) == "" {
			must(t, rerun(t, serveEnv+"=1").Run())
			return
		}

		servers := startCluster(t, "a", "b", "c")
		before := memoryInUse()
		ended := serveClients(t, servers, n)
		time.Sleep(6 * time.Second) // rounds slow down to their idle pace

		start, used := time.Now(), cpuTime(t)
		time.Sleep(4 * time.Second)
		share := float64(cpuTime(t)-used) / float64(time.Since(start))
		each := (memoryInUse() - before) / float64(n)
		if len(ended) > 0 {
			t.Fatalf("a stream has ended: %v", <-ended)
		}
		fmt.Printf("    memory: %.0f KB per client; idle CPU: %.1f%% of a core\n", each/1000, 100*share)
	})
}

// serveClients starts the clients' process, and accepts n streams. The channel gets their results.
func serveClients(t *testing.T, servers []replica, n int) <-chan error {
	t.Helper()
	listener, err := net.ListenTCP("tcp", &net.TCPAddr{IP: net.IPv4(127, 0, 0, 1)})
	must(t, err)
	defer listener.Close()
	must(t, listener.SetDeadline(time.Now().Add(2*time.Minute)))

	cmd := rerun(t, serverEnv+"="+listener.Addr().String())
	_, err = cmd.StdinPipe()
	must(t, err)
	must(t, cmd.Start())
	t.Cleanup(func() { _ = cmd.Wait() }) // the context kills it

	ended := make(chan error, n)
	for i := range n {
		conn, err := listener.Accept()
		must(t, err)
		go func() {
			ended <- servers[i%len(servers)].node.Sync(t.Context(), conn, gossip.SyncConfig{Live: true, Client: true})
		}()
	}
	return ended
}

// runClients connects n clients one by one, and keeps them until the servers' process ends.
func runClients(t *testing.T, addr string, n int, cfg gossip.SyncConfig) {
	t.Helper()
	for i := range n {
		client := startClient(t, i)
		conn, err := new(net.Dialer).DialContext(t.Context(), "tcp", addr)
		must(t, err)

		result := make(chan error, 2)
		live := gossip.SyncConfig{Live: true, ReadOnly: cfg.ReadOnly, InSync: func() { result <- nil }}
		go func() { result <- client.node.Sync(t.Context(), conn, live) }()
		must(t, <-result)
	}
	_, err := io.Copy(io.Discard, os.Stdin)
	must(t, err)
}

// memoryInUse returns the bytes of live heap and of stacks.
func memoryInUse() float64 {
	runtime.GC()
	runtime.GC() // the second one empties the pools
	var m runtime.MemStats
	runtime.ReadMemStats(&m)
	return float64(m.HeapAlloc + m.StackInuse)
}

func cpuTime(t *testing.T) time.Duration {
	t.Helper()
	var u syscall.Rusage
	must(t, syscall.Getrusage(syscall.RUSAGE_SELF, &u))
	return time.Duration(u.Utime.Nano() + u.Stime.Nano())
}
