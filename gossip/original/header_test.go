package original_test

import (
	"bytes"
	"errors"
	"io"
	"net"
	"os"
	"path/filepath"
	"reflect"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/internal/bubble"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/original"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/transport/memnet"
)

func acceptAll(original.SyncHeader) error { return nil }

// startSecretMap starts a node whose map has one key, with the value "secret".
func startSecretMap(t *testing.T) *original.Map[string] {
	t.Helper()
	m := startMap(t, memnet.New(memnet.Config{}), "a")
	if err := m.Set(t.Context(), "ours", "secret"); err != nil {
		t.Fatal(err)
	}
	return m
}

func TestHeaderCheckCannotBeSkipped(t *testing.T) {
	const friend, update = `{"id":"friend","clock":{}}`, `[["theirs","v"],1,"X"]`
	bubble.Test(t, func(t *testing.T) {
		m := startSecretMap(t)
		for name, tt := range map[string]struct {
			lines []string
			want  string
		}{
			"nothing":           {nil, "did not begin with a header"},
			"no header":         {[]string{update, syncLine}, "did not begin with a header"},
			"only the marker":   {[]string{syncLine}, "did not begin with a header"},
			"only filler":       {[]string{"", "null", `"x"`}, "did not begin with a header"},
			"late header":       {[]string{update, friend, syncLine}, "did not begin with a header"},
			"header in a list":  {[]string{"[" + friend + "]", update, syncLine}, "did not begin with a header"},
			"rejected":          {[]string{peerHeader, update, syncLine}, "unknown peer"},
			"second header":     {[]string{peerHeader, friend, update, syncLine}, "unknown peer"},
			"dump":              {[]string{`{"id":"X","clock":{},"dump":true}`, update, syncLine}, "unknown peer"},
			"no id":             {[]string{`{"clock":{}}`, update, syncLine}, "unknown peer"},
			"empty header":      {[]string{`{}`, update, syncLine}, "no clock"},
			"incomplete header": {[]string{friend[:len(friend)-1], update, syncLine}, "cannot decode"},
		} {
			for _, cfg := range syncModes {
				cfg.InSync = func() { t.Errorf("%s: InSync was called", name) }
				cfg.Refused = func(error) error { return nil }
				cfg.Header = func(h original.SyncHeader) error {
					if h.ID != "friend" {
						return errors.New("unknown peer")
					}
					return nil
				}
				in, peer := io.Pipe()
				go func() {
					synctest.Wait() // until the node has sent all it can without a header
					io.WriteString(peer, strings.Join(tt.lines, "\n"))
					peer.Close()
				}()
				var out bytes.Buffer
				err := m.Sync(t.Context(), stream{in, &out}, cfg)
				in.Close()
				if err == nil || !strings.Contains(err.Error(), tt.want) || m.Len() != 1 || strings.Count(out.String(), "\n") > 1 {
					t.Fatalf("%s, %+v: got %v and %d keys, and sent %q; want %q, 1 key, and at most a header", name, cfg, err, m.Len(), &out, tt.want)
				}
			}
		}
	})
}

// Updates pass only after Header has returned, however long it takes.
func TestHeaderCheckDelaysUpdates(t *testing.T) {
	for _, cfg := range syncModes {
		bubble.Test(t, func(t *testing.T) {
			m := startSecretMap(t)
			var out bytes.Buffer
			var got []original.SyncHeader
			cfg.Header = func(h original.SyncHeader) error {
				synctest.Wait()
				if got = append(got, h); m.Len() != 1 || strings.Contains(out.String(), "secret") {
					t.Errorf("%+v: during the check, got %d keys and sent %q", cfg, m.Len(), &out)
				}
				return nil
			}
			in := strings.Join([]string{"", `{ "id" : "X", "clock" : { "Y" : 2 , "Z" : null }, "meta" : [1, 2] }`, `{"id":"Y","clock":{}}`, `[["theirs","v"],1,"X"]`, syncLine}, "\n")
			err := m.Sync(t.Context(), stream{strings.NewReader(in), &out}, cfg)
			_, received := m.Get("theirs")
			if sent := strings.Contains(out.String(), "secret"); err != nil || received == cfg.WriteOnly || sent == cfg.ReadOnly {
				t.Errorf("%+v: got %v, received %v, sent %v", cfg, err, received, sent)
			}
			if want := []original.SyncHeader{{ID: "X", Clock: map[string]float64{"Y": 2}, Metadata: []byte("[1, 2]")}}; !reflect.DeepEqual(got, want) {
				t.Errorf("%+v: Header got %+v, want %+v", cfg, got, want)
			}
		})
	}
}

// Two nodes that check each other's headers do not deadlock.
func TestHeaderCheckAtBothEnds(t *testing.T) {
	for _, pair := range [][2]original.SyncConfig{{{}, {}}, {{WriteOnly: true}, {ReadOnly: true}}} {
		bubble.Test(t, func(t *testing.T) {
			from, to := startSecretMap(t), startMap(t, memnet.New(memnet.Config{}), "b")
			pair[0].Header, pair[1].Header = acceptAll, acceptAll
			here, there := net.Pipe()
			sent := make(chan error, 1)
			go func() { sent <- errors.Join(from.Sync(t.Context(), here, pair[0]), here.Close()) }()
			if err := errors.Join(to.Sync(t.Context(), stream{there, there}, pair[1]), <-sent); err != nil || to.Len() != 1 {
				t.Errorf("%+v: got %v and %d keys, want 1 key", pair, err, to.Len())
			}
		})
	}
}

func TestDumpsNeedNoHeader(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		m := startSecretMap(t)
		f, err := os.Create(filepath.Join(t.TempDir(), "dump"))
		if err != nil {
			t.Fatal(err)
		}
		defer f.Close()
		var buf bytes.Buffer
		for _, rw := range []io.ReadWriter{f, &buf} {
			if err := m.Sync(t.Context(), rw, original.SyncConfig{WriteOnly: true, Header: acceptAll}); err != nil {
				t.Errorf("%T: %v", rw, err)
			}
		}
		if got, err := os.ReadFile(f.Name()); err != nil || string(got) != buf.String() {
			t.Errorf("the file holds %q (%v), want %q", got, err, &buf)
		}
		if _, err := buf.ReadString('\n'); err != nil { // drop the header
			t.Fatal(err)
		}
		to := startMap(t, memnet.New(memnet.Config{}), "b")
		if err := to.Sync(t.Context(), &buf, original.SyncConfig{ReadOnly: true}); err != nil || to.Len() != 1 {
			t.Errorf("got %v and %d keys, want 1 key", err, to.Len())
		}
	})
}
