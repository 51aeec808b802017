//go:build long || race

package sealed_test

import (
	"bytes"
	"encoding/base64"
	"encoding/hex"
	"io/fs"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/promhttp"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/debug"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/gossiptest"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/group"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/internal/bubble"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/sealed"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/transport"
	"github.com/insecure-scuttlebutt/scuttlebutt/model"
)

// find returns the form in which data contains text, or "" if it does not.
func find(data []byte, text string) string {
	digits := hex.EncodeToString([]byte(text))
	forms := [][2]string{{"plain text", text}, {"hex", digits}, {"hex", strings.ToUpper(digits)}}
	for skip := range 3 { // base64 encodes groups of three bytes, and text may start anywhere in one
		part := []byte(text[skip:])
		part = part[:len(part)/3*3]
		forms = append(forms, [2]string{"base64", base64.StdEncoding.EncodeToString(part)}, [2]string{"base64", base64.URLEncoding.EncodeToString(part)})
	}
	for _, form := range forms {
		if bytes.Contains(data, []byte(form[1])) {
			return form[0]
		}
	}
	return ""
}

// A capture collects output from several goroutines.
type capture struct {
	mu   sync.Mutex
	data []byte
}

func (c *capture) Write(b []byte) (int, error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.data = append(c.data, b...)
	return len(b), nil
}

func (c *capture) bytes() []byte {
	c.mu.Lock()
	defer c.mu.Unlock()
	return bytes.Clone(c.data)
}

// fetch returns the concatenated responses to GET requests.
func fetch(t *testing.T, h http.Handler, paths ...string) []byte {
	t.Helper()
	var all []byte
	for _, path := range paths {
		w := httptest.NewRecorder()
		if h.ServeHTTP(w, httptest.NewRequestWithContext(t.Context(), http.MethodGet, path, nil)); w.Code != http.StatusOK {
			t.Errorf("GET %s: %d %s", path, w.Code, w.Body)
		}
		all = append(all, w.Body.Bytes()...)
	}
	return all
}

// readTree returns the concatenated contents of the files below dir.
func readTree(t *testing.T, dir string) []byte {
	t.Helper()
	var all []byte
	check(t, filepath.WalkDir(dir, func(path string, d fs.DirEntry, err error) error {
		if err != nil || d.IsDir() {
			return err
		}
		b, err := os.ReadFile(path)
		all = append(all, b...)
		return err
	}))
	return all
}

const (
	secret  = "swordfish-is-the-password"
	control = "this-text-is-not-sealed"
)

func TestFind(t *testing.T) {
	for _, prefix := range []string{"", "x", "xx"} {
		b := []byte(prefix + control + "!")
		for want, text := range map[string]string{"plain text": string(b), "hex": hex.EncodeToString(b), "base64": base64.StdEncoding.EncodeToString(b)} {
			if got := find([]byte(text), control); got != want {
				t.Errorf("find(%q) = %q, want %q", text, got, want)
			}
		}
	}
}

// Each search must find the control text, which shows that it could find the secret. That text is a value
// in an ordinary map. Logs show it through a codec's error. Metrics never show values, so it is also the
// name of the map's space.
func TestNoPlainTextAnywhere(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		ctx, names := t.Context(), []string{"writer", "reader", "relay", "unattached"}
		type outputs struct {
			dir           string
			log, messages capture
			metrics       *prometheus.Registry
		}
		out := map[string]*outputs{}
		for _, name := range names {
			out[name] = &outputs{dir: t.TempDir(), metrics: prometheus.NewRegistry()}
		}
		c := gossiptest.StartWith(t, func(name string) gossip.Config {
			o := out[name]
			return gossip.Config{Dir: o.dir, Metrics: o.metrics, Logger: slog.New(slog.NewTextHandler(&o.log, &slog.HandlerOptions{Level: slog.LevelDebug}))}
		})
		c.Network.Tap(func(from, to string, _ transport.Channel, msg []byte) {
			_, _ = out[from].messages.Write(msg)
			_, _ = out[to].messages.Write(msg)
		})
		ordinary := map[string]*model.Map[string]{}
		join := func(name string) *gossip.Node {
			node := c.Join(name)
			ordinary[name] = &model.Map[string]{Codec: quotingCodec{}}
			host, err := group.Open(ctx, node, "") // for the /groups route
			check(t, err, node.Attach(control, ordinary[name]), node.Attach("bytes", new(model.Map[[]byte])))
			t.Cleanup(func() { _ = host.Close() })
			return node
		}
		h := newHolder(t, join("writer"))
		reader, err := sealed.Attach[string](join("reader"), "secrets", keyring(t, oldKey, newKey), quotingCodec{})
		check(t, err, sealed.Relay(join("relay"), "secrets"))

		check(t, ordinary["writer"].Set(ctx, "k", control), boxes(h.node, "bytes").Set(ctx, "k", []byte(control)),
			h.Set(ctx, "k", secret), h.SetTTL(ctx, "expires", secret, time.Second), h.Create(ctx, "deleted", secret),
			h.Set(ctx, "large", strings.Repeat(secret, 1000)), h.node.Confirm(ctx, gossip.All),
			h.Update(ctx, "k", func(old string, _ bool) string { return "x" + old }), h.Delete(ctx, "deleted"),
			h.keys.SetKeys(newKey, oldKey), h.Reseal(ctx, "k"), boxes(h.node, "secrets").Set(ctx, "copied", h.box("k")))
		join("unattached") // catches up
		time.Sleep(2 * time.Second)
		c.Agree()
		wantValue(t, h.Map, "k", "x"+secret)
		for _, err := range reader.All() { // a program logs its errors
			slog.New(slog.NewTextHandler(&out["reader"].log, nil)).Error("read", "err", err)
		}

		search := func(name, source string, data []byte) {
			t.Helper()
			for _, text := range []string{secret, string(oldKey), string(newKey)} {
				if form := find(data, text); form != "" {
					t.Errorf("%s of %s: found %q as %s", source, name, text, form)
				}
			}
			if find(data, control) == "" {
				t.Errorf("%s of %s: the control text is missing from %d bytes", source, name, len(data))
			}
		}
		for _, name := range names {
			node := c.Node(name)
			ordinary[name].Get("k")
			var backup bytes.Buffer
			check(t, node.Backup(ctx, &backup))
			search(name, "backup", backup.Bytes())
			search(name, "metrics", fetch(t, promhttp.HandlerFor(out[name].metrics, promhttp.HandlerOpts{}), "/"))
			pages := debug.Handler(node)
			search(name, "debug list of bytes", fetch(t, pages, "/spaces/bytes"))
			paths := []string{"/", "/page.js", "/page.css", "/nodes", "/groups", "/members", "/status", "/spaces/" + control}
			if name != "unattached" {
				paths = append(paths, "/spaces/secrets", "/spaces/secrets?writers=true", "/spaces/secrets?cut=200")
			}
			for _, other := range names {
				paths = append(paths, "/explain?space=secrets&key=k&node="+other)
			}
			search(name, "debug pages", fetch(t, pages, paths...))
		}
		for _, name := range names {
			check(t, c.Node(name).Close())
			search(name, "store", readTree(t, out[name].dir))
			search(name, "messages", out[name].messages.bytes())
			search(name, "log", out[name].log.bytes())
			if !bytes.Contains(out[name].log.bytes(), []byte("bad value")) {
				t.Errorf("the log of %s lacks the codec's error for the control value", name)
			}
		}
	})
}
