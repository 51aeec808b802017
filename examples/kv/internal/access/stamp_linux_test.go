package access

import (
	"errors"
	"os"
	"runtime"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/examples/kv/internal/kvtest"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/gossiptest"
)

func TestRequestsDoNotReadUnchangedFile(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		text := strings.Repeat("read token a\n", 20_000)
		p := openPolicy(t, text, nil)
		time.Sleep(time.Until(stampOf(p.name).changed) + time.Minute) // the bubble starts in the past
		headerRole(p, "Bearer a")

		var before, after runtime.MemStats
		runtime.ReadMemStats(&before)
		got := headerRole(p, "Bearer a")
		runtime.ReadMemStats(&after)
		if n := int(after.TotalAlloc - before.TotalAlloc); got != roleRead || n > len(text)/2 {
			t.Errorf("got role %d with %d bytes allocated, want %d with at most %d", got, n, roleRead, len(text)/2)
		}
	})
}

// A change that keeps the size and the modification time still applies to the next request.
func TestStampHidesNoChange(t *testing.T) {
	for _, how := range []string{"rewrite", "rename", "symlink"} {
		t.Run(how, func(t *testing.T) {
			t.Parallel()
			write := func(name, text string) {
				kvtest.WriteFile(t, name, text)
				if err := os.Chtimes(name, time.Time{}, time.Unix(1e9, 0)); err != nil {
					t.Fatal(err)
				}
			}
			p := openPolicy(t, "read token a", nil)
			other, link := p.name+".other", p.name+".link"
			write(p.name, "read token a")
			write(other, "read token b")
			gossiptest.Eventually(t, "the policy relies on the stamp", func() bool {
				return headerRole(p, "Bearer a") == roleRead && p.isUnchanged()
			})

			var err error
			switch how {
			case "rewrite":
				write(p.name, "read token b")
			case "rename":
				err = os.Rename(other, p.name)
			case "symlink":
				err = errors.Join(os.Symlink(other, link), os.Rename(link, p.name))
			}
			if got := headerRole(p, "Bearer a"); got != roleNone || err != nil {
				t.Errorf("got role %d and error %v, want neither", got, err)
			}
		})
	}
}

// Another change within the same tick of the file system's clock would get the same stamp.
func TestFreshStampIsNotTrusted(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := openPolicy(t, "read token a", nil)
		time.Sleep(time.Until(stampOf(p.name).changed) + 10*time.Millisecond)
		headerRole(p, "Bearer a")
		time.Sleep(time.Minute)
		if p.isUnchanged() {
			t.Error("the policy relies on a read that came 10 ms after a change")
		}
	})
	if s := (stamp{changed: time.Unix(1e9, 0)}); s.isReliable(s.changed.Add(2 * time.Second)) {
		t.Error("a stamp in whole seconds is reliable after 2 s")
	}
}
