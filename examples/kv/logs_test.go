package main

import (
	"context"
	"encoding/json"
	"fmt"
	"log"
	"regexp"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/insecure-scuttlebutt/scuttlebutt/examples/internal/proctest"
	"github.com/insecure-scuttlebutt/scuttlebutt/examples/kv/internal/kvtest"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/gossiptest"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/transport"
)

// A fullPipe records each write, and then blocks it until resume is closed.
type fullPipe struct {
	text   proctest.Buffer
	resume <-chan struct{}
}

func (p *fullPipe) Write(line []byte) (int, error) {
	n, err := p.text.Write(line)
	<-p.resume
	return n, err
}

// A daemon whose outputs are not being read starts, serves, and leaves with a handoff. It counts
// the lines that it drops, and keeps the last ones. The test uses the default logger, which every
// daemon replaces, so it is not parallel.
func TestStalledOutputs(t *testing.T) {
	peer, keys := kvtest.StartNode(t, gossip.Config{Name: "peer", Cluster: "kv"})
	resumed := make(chan struct{})
	resume := sync.OnceFunc(func() { close(resumed) })
	stdout, stderr := &fullPipe{resume: resumed}, &fullPipe{resume: resumed}

	ctx, stop := context.WithCancel(t.Context())
	var daemon sync.WaitGroup
	defer daemon.Wait()
	defer stop()
	defer resume()
	daemon.Go(func() {
		args := []string{
			"-name", "a", "-bind", "127.0.0.1:0", "-http", "127.0.0.1:0", "-join", peer.Status().Addr,
			"-log-format", "json", "-access", "", // the empty value causes a warning during startup
		}
		if code := run(ctx, args, stdout, stderr); code != 0 {
			t.Errorf("exit %d, want 0", code)
		}
	})

	var serving struct{ HTTP string }
	gossiptest.Eventually(t, "the daemon serves", func() error {
		return json.Unmarshal([]byte(stdout.text.String()), &serving)
	})
	base := "http://" + serving.HTTP
	gossiptest.Eventually(t, "the daemon is ready", func() bool {
		code, _, _ := kvtest.Do(t, "GET", base+"/readyz", nil)
		return code == 200
	})

	// Overflow the queue, and then make a request that logs a warning.
	const flood = 2 * maxQueuedBytes / 1024
	for range flood {
		log.Print("flood ", strings.Repeat("x", 1024))
	}
	if code, body, _ := kvtest.Do(t, "PUT", base+"/v1/kv/k?request_id=1", []byte("v")); code != 204 {
		t.Fatalf("PUT = %d %s, want 204", code, body)
	}
	_, metrics, _ := kvtest.Do(t, "GET", base+"/metrics", nil)
	if want := regexp.MustCompile(`\nkv_log_lines_dropped_total [1-9]`); !want.Match(metrics) {
		t.Errorf("the metrics don't match %q:\n%s", want, metrics)
	}

	stop()
	gossiptest.Eventually(t, "the daemon leaves", func() error {
		members := peer.Members()
		if !slices.ContainsFunc(members, func(m gossip.Member) bool { return m.State == transport.Left }) {
			return fmt.Errorf("the peer lists %v", members)
		}
		return nil
	})
	if value, _ := keys.Get("k"); string(value) != "v" {
		t.Errorf("after the handoff, the peer has %q, want v", value)
	}

	resume()
	daemon.Wait()
	var messages []string
	accounted := 0
	for line := range strings.Lines(stderr.text.String()) {
		var record struct {
			Msg   string
			Lines int
		}
		if err := json.Unmarshal([]byte(line), &record); err != nil {
			t.Fatalf("the line %q is not JSON: %v", line, err)
		}
		if strings.HasPrefix(record.Msg, "flood") {
			accounted++
		} else {
			accounted += record.Lines
			messages = append(messages, record.Msg)
		}
	}
	if accounted < flood {
		t.Errorf("the log has or reports as dropped %d lines, want at least %d", accounted, flood)
	}
	for _, want := range []string{"leaving", "handed off all keys"} {
		if !slices.Contains(messages, want) {
			t.Errorf("the log has the messages %q, want %q among them", messages, want)
		}
	}
}
