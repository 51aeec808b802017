package proctest

import (
	"fmt"
	"os"
	"runtime"
	"strings"
	"testing"
)

// The child prints its first two arguments to its two outputs. It exits if there is a third.
func TestMain(m *testing.M) {
	Main(m, func() {
		fmt.Println(os.Args[1])
		fmt.Fprintln(os.Stderr, os.Args[2])
		if len(os.Args) > 3 {
			os.Exit(3)
		}
		select {}
	})
}

func TestProcessEndsWithItsTest(t *testing.T) {
	var p *Process
	t.Run("owner", func(t *testing.T) {
		p = Start(t, "a", Self(t, "serving name=a gossip=g http=h", "loaded 7 keys"))
		gossip, http := p.AwaitServing("a")
		if rest := p.AwaitLine("loaded "); gossip != "g" || http != "h" || rest != "7 keys" || p.HasExited() {
			t.Errorf("got %q, %q, %q, exited %t; want g, h, and 7 keys from a running process", gossip, http, rest, p.HasExited())
		}
	})
	if !p.HasExited() {
		t.Error("the process outlived its test")
	}
}

// A recorder collects a test's failures instead of reporting them.
type recorder struct {
	testing.TB
	failures string
}

func (r *recorder) Errorf(format string, args ...any) { r.failures += fmt.Sprintf(format, args...) }

func (r *recorder) Fatalf(format string, args ...any) {
	r.Errorf(format, args...)
	runtime.Goexit()
}

func TestFailuresAreReported(t *testing.T) {
	for _, tt := range []struct {
		want, log string
		do        func(*Process)
	}{
		{"exit status 3, want exit status 0", "", (*Process).WaitOK},
		{"exit status 3 while the test waited", "", func(p *Process) { p.AwaitLine("never") }},
		{"want its name and addresses", "", func(p *Process) { p.AwaitServing("a") }},
		{"has a data race", "WARNING: DATA RACE", func(p *Process) { p.Wait() }},
	} {
		var r recorder
		t.Run(tt.want, func(t *testing.T) {
			r.TB = t
			cmd, done := Self(t, "hello", tt.log, "exit"), make(chan struct{})
			go func() {
				defer close(done)
				tt.do(Start(&r, "a", cmd))
			}()
			<-done
		})
		if !strings.Contains(r.failures, tt.want) {
			t.Errorf("got the failures %q, want %q", r.failures, tt.want)
		}
	}
}
