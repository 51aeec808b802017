package gossip

import (
	"errors"
	"log/slog"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/internal/bubble"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/internal/testutil"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/transport/memnet"
)

// Who may not write reads everything and passes it on. What somebody writes who has no right, but does not
// know that, shows nowhere else, and holds up nobody. The log says who wrote where.
func TestRights(t *testing.T) {
	t.Parallel()
	log := &journalOf{}
	rules := func(c *Config) {
		c.MayWrite = func(node, space string, _ time.Time) bool { return space != "s" || node == "amy" }
	}
	amy := startSigned(t, "amy", rules)
	bob := startSigned(t, "bob", func(c *Config) {
		rules(c)
		joins(amy)(c)
		c.Logger = slog.New(slog.NewTextHandler(log, nil))
	})
	set(t, &amy.m, "key", "value")
	testutil.Eventually(t, "bob shows it", has(&bob.m, "key", "value"))
	if err := bob.m.Set(t.Context(), "key", "other"); !errors.Is(err, ErrNoRight) {
		t.Errorf("bob writes: %v, want ErrNoRight", err)
	}
	mallory := startSigned(t, "mallory", joins(bob))
	testutil.Eventually(t, "mallory shows it", has(&mallory.m, "key", "value"))
	set(t, &mallory.m, "key", "other")
	set(t, &mallory.m, "another key", "other")
	testutil.Eventually(t, "both have refused it", func() bool { return amy.Status().Stats.Unauthorized > 0 && bob.Status().Stats.Unauthorized > 0 })
	set(t, &amy.m, "last", "word")
	testutil.Eventually(t, "bob shows the last word", has(&bob.m, "last", "word"))
	for _, p := range []*peer{amy, bob} {
		if v, _ := p.m.Get("key"); v != "value" || p.m.Len() != 2 {
			t.Errorf("%s shows %q and %d keys", p.cfg.Name, v, p.m.Len())
		}
	}
	testutil.Eventually(t, "both are clean", func() bool { return amy.Status().Clean && bob.Status().Clean })
	testutil.Eventually(t, "bob has logged who wrote where", func() bool { return len(log.lines("author=mallory space=s")) > 0 })
	if lines := log.lines("update ignored"); len(lines) > len(log.lines("author=mallory")) {
		t.Errorf("bob has logged what was returned to it: %q", lines)
	}
}

// A node that gets new rules with a restart shows what they allow of what it has stored, as the others do.
func TestRulesOfRestart(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		net, dir := memnet.New(memnet.Config{}), t.TempDir()
		rule := func(names string) func(c *Config) {
			return func(c *Config) {
				c.MayWrite = func(node, _ string, _ time.Time) bool { return strings.Contains(names, node) }
			}
		}
		stored := func(c *Config) { c.Dir = dir }
		a, b := startOn(t, net, "a", rule("a")), startOn(t, net, "b", stored, rule("ab"))
		set(t, &a.m, "k", "a's")
		eventually(t, time.Minute, "b has it", has(&b.m, "k", "a's"))
		set(t, &b.m, "k", "b's")
		set(t, &b.m, "l", "b's")
		eventually(t, time.Minute, "a refuses it", func() bool { return a.Status().Stats.Unauthorized >= 2 })
		b = restart(t, net, b, stored, rule("a"))
		eventually(t, time.Minute, "b shows what a does", func() bool { return has(&b.m, "k", "a's")() && b.m.Len() == 1 })
		before := a.Status().Stats.Mismatches
		time.Sleep(time.Minute) // virtual time
		if n := a.Status().Stats.Mismatches - before; n > 0 || !b.Status().Clean {
			t.Errorf("%d comparisons differed within a minute; b is clean: %t", n, b.Status().Clean)
		}
	})
}

// The manual lists every exported error of the package.
func TestErrorsAreListed(t *testing.T) {
	t.Parallel()
	files, err := filepath.Glob("*.go")
	if err != nil {
		t.Fatal(err)
	}
	source := map[string]string{}
	for _, name := range files {
		b, err := os.ReadFile(name)
		if err != nil {
			t.Fatal(err)
		}
		source[name] = string(b)
	}
	page, err := os.ReadFile("docs/errors.md")
	if err != nil {
		t.Fatal(err)
	}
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
		t.Errorf("found %d errors only", found)
	}
}
