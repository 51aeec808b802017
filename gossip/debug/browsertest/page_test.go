//go:build system

// Package browsertest tests the web page of gossip/debug in Chromium:
//
//	go test -tags system ./gossip/debug/browsertest
package browsertest

import (
	"context"
	"errors"
	"flag"
	"net/http/httptest"
	"net/url"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/debug"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/gossiptest"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/transport"
	"github.com/insecure-scuttlebutt/scuttlebutt/model"
)

var pictures = flag.String("pictures", "", "`directory` for screenshots of the page (default: take none)")

// browser runs Chromium with the given arguments and returns its output.
func browser(t *testing.T, args ...string) string {
	t.Helper()
	args = append([]string{
		"--headless", "--disable-gpu", "--disable-quic", "--no-first-run", "--disable-background-networking", "--disable-component-update",
		"--disable-sync", "--hide-scrollbars", "--virtual-time-budget=5000", "--user-data-dir=" + t.TempDir(),
	}, args...)
	if os.Geteuid() == 0 { // Chromium's sandbox does not run as root
		args = append(args, "--no-sandbox")
	}
	ctx, cancel := context.WithTimeout(t.Context(), gossiptest.Timeout)
	defer cancel()
	out, err := exec.CommandContext(ctx, "chromium", args...).Output()
	if err != nil {
		if exit, ok := errors.AsType[*exec.ExitError](err); ok {
			t.Logf("%s", exit.Stderr)
		}
		t.Fatalf("chromium: %v", err)
	}
	return string(out)
}

// start starts a node on loopback with a map of at most maxKeys keys, and serves its page.
func start(t *testing.T, name string, key []byte, maxKeys int, join ...string) (n *gossip.Node, m *model.Map[string], page string) {
	t.Helper()
	n, err := gossip.Start(t.Context(), gossip.Config{Name: name, Bind: "127.0.0.1:0", Join: join, Key: key})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = n.Close() }) // the test may have closed it
	m = new(model.Map[string])
	if err := n.AttachWith("settings", m, gossip.SpaceConfig{MaxKeys: maxKeys}); err != nil {
		t.Fatal(err)
	}
	server := httptest.NewServer(debug.Handler(n))
	t.Cleanup(server.Close)
	return n, m, server.URL
}

// The page alone is enough to diagnose a failed node, a full space, and a node with the wrong key.
// The alarms end with their faults.
func TestPage(t *testing.T) {
	amy, settings, page := start(t, "amy", nil, 3)
	addr := amy.Status().Addr
	bob, _, _ := start(t, "bob", nil, 0, addr)
	cid, _, _ := start(t, "cid", nil, 0, addr)
	for _, n := range []*gossip.Node{amy, bob, cid} {
		if err := n.Synced(t.Context()); err != nil {
			t.Fatal(err)
		}
	}
	set := func(key, value string) {
		if err := settings.Set(t.Context(), key, value); err != nil {
			t.Fatal(err)
		}
	}
	set("colour", "blue")
	set("language", "\x00\x01\xff")
	gossiptest.Eventually(t, "bob has both keys", func() bool { return bob.Status().Spaces[0].Keys() == 2 })
	explainURL := page + "/?" + url.Values{"space": {"settings"}, "key": {"colour"}, "node": {"bob"}}.Encode()
	checkPage(t, explainURL, "All nodes are responding. No problems found.", "3 nodes, as seen by amy", "bob shows it, as amy wrote it",
		"<i>base64: </i>AAH/", "release "+gossip.Release, "Cluster scuttlebutt</title>", "Cluster scuttlebutt</h1>")
	screenshot(t, explainURL, "page.png", "900,1120")

	set("<img src=x onerror=alert(1)>", "<b>")
	if err := settings.Set(t.Context(), "one more", "x"); !errors.Is(err, gossip.ErrQuota) {
		t.Fatalf("Set in a full space = %v, want ErrQuota", err)
	}
	key := []byte("0123456789abcdef")
	start(t, "eve", key, 0, addr) // cannot join, because its key differs
	if err := cid.Close(); err != nil {
		t.Fatal(err)
	}
	gossiptest.Eventually(t, "amy sees that cid has failed", func() bool {
		for _, m := range amy.Members() {
			if m.Name == "cid" {
				return m.State == transport.Failed
			}
		}
		return false
	})
	checkPage(t, page+"/?space=settings&key=one+more&node=bob",
		"cid is down or unreachable,",
		"&lt;img src=x onerror=alert(1)&gt;", "&lt;b&gt;",
		"amy has no room for new data: the space settings is full there, with 3 keys",
		"from nodes with a different key or cluster name",
		`no node has the key, and amy has rejected writes to "settings" because the space is full there`)
	screenshot(t, page, "faults.png", "390,1400", "--force-dark-mode", "--enable-features=WebContentsForceDark")

	if err := errors.Join(settings.Delete(t.Context(), "language"), amy.Retire(t.Context(), "cid")); err != nil {
		t.Fatal(err)
	}
	dom := browser(t, "--dump-dom", listen(t, debug.Handler(amy))) // a new handler has no cached views
	if strings.Contains(dom, "is full there") || strings.Contains(dom, "cid is down") || !strings.Contains(dom, "Left or retired (1)") {
		t.Errorf("the page does not show that the space has room and that cid is retired:\n%s", dom)
	}
}

// checkPage fails the test unless the rendered page contains all the texts.
func checkPage(t *testing.T, page string, texts ...string) {
	t.Helper()
	dom := browser(t, "--dump-dom", page)
	for _, text := range texts {
		if !strings.Contains(dom, text) {
			t.Errorf("page %s lacks %q:\n%s", page, text, dom)
		}
	}
}

func screenshot(t *testing.T, page, name, size string, args ...string) {
	t.Helper()
	if *pictures == "" {
		return
	}
	file, err := filepath.Abs(filepath.Join(*pictures, name))
	if err != nil {
		t.Fatal(err)
	}
	browser(t, append(args, "--window-size="+size, "--screenshot="+file, page)...)
}
