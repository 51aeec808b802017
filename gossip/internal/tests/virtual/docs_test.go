//go:build long || race

package virtual

import (
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/internal/bubble"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/internal/tests/fixture"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/transport/memnet"
)

// The manual lists every exported error of the package.
func TestErrorsAreListed(t *testing.T) {
	t.Parallel()
	files, err := filepath.Glob("../../../*.go")
	fixture.Must(t, err)
	source := map[string]string{}
	for _, name := range files {
		b, err := os.ReadFile(name)
		fixture.Must(t, err)
		source[name] = string(b)
	}
	page, err := os.ReadFile("../../../docs/errors.md")
	fixture.Must(t, err)
	declared, found := regexp.MustCompile(`(?m)^(?:\t|var |type )(Err\w+|[A-Z]\w*Error)(?: = | struct)`), 0
	for name, text := range source {
		if strings.HasSuffix(name, "_test.go") {
			continue
		}
		for _, m := range declared.FindAllStringSubmatch(text, -1) {
			if found++; !strings.Contains(string(page), "| `"+m[1]+"` |") {
				t.Errorf("%s: %s has no row in docs/errors.md", name, m[1])
			}
		}
	}
	if found < 20 {
		t.Errorf("found only %d errors, want at least 20", found)
	}
}

// Every metric is listed in docs/monitoring.md, and no other.
func TestMetricsAreDocumented(t *testing.T) {
	doc, err := os.ReadFile("../../../docs/monitoring.md")
	fixture.Must(t, err)
	listed := map[string]bool{}
	for _, name := range regexp.MustCompile(`\bscuttlebutt_[a-z_]+`).FindAllString(string(doc), -1) {
		listed[name] = true
	}
	bubble.Test(t, func(t *testing.T) {
		registry := prometheus.NewPedanticRegistry()
		net := memnet.New(memnet.Config{})
		a := fixture.Start(t, net, "a", func(c *gossip.Config) {
			c.Metrics, c.Dir = registry, t.TempDir()
			c.Transport = countingTransport{c.Transport.(*memnet.Endpoint)}
		})
		// One gauge has series only while collection waits for a node.
		b := fixture.Start(t, net, "b")
		a.Set(t, "k", "v")
		fixture.Eventually(t, time.Minute, "b has k", b.Has("k", "v"))
		fixture.Must(t, b.Close())
		a.Delete(t, "k")
		fixture.Eventually(t, time.Minute, "a waits for b", waitsFor(a, "b"))
		families, err := registry.Gather()
		fixture.Must(t, err)
		for _, f := range families {
			if !listed[f.GetName()] {
				t.Errorf("%s is not documented", f.GetName())
			}
			delete(listed, f.GetName())
		}
	})
	for name := range listed {
		t.Errorf("%s is documented and does not exist", name)
	}
}

// countingTransport is a transport with counters of its own.
type countingTransport struct{ *memnet.Endpoint }

func (countingTransport) Counters() map[string]uint64 { return map[string]uint64{"resent": 3} }
