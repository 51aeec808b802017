//go:build long

package virtual

import (
	"bytes"
	"flag"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/gossiptest"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/internal/bubble"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/internal/tests/fixture"
	"github.com/insecure-scuttlebutt/scuttlebutt/model"
)

var erasureSeed = flag.Uint64("erasure-seed", 0, "the seed of TestBackupHasNoRemovedElement, or 0 for a random one")

// sequences is a node with a text and a list.
type sequences struct {
	node *gossip.Node
	text model.Text
	list model.List[string]
}

func attachSequences(t *testing.T, n *gossip.Node) *sequences {
	s := &sequences{node: n}
	fixture.Must(t, n.Attach("text", &s.text))
	fixture.Must(t, n.Attach("list", &s.list))

	// The first write waits for admission, and the indexes of an edit could change meanwhile.
	fixture.Must(t, s.text.Insert(t.Context(), "first", 0, "x"))
	return s
}

// elements returns the runes of the text, or the elements of the list.
func (s *sequences) elements(ofList bool) (all []string) {
	if !ofList {
		return strings.Split(s.text.Get("s"), "")
	}
	for _, elem := range s.list.All("s") {
		all = append(all, elem)
	}
	return all
}

// valuesInBackup returns the values of the updates in a backup of n. A search of the whole backup
// could find a rune in a signature or a checksum.
func valuesInBackup(t *testing.T, n *gossip.Node) []byte {
	backup := fixture.Backup(t, &fixture.Node{Node: n})
	opened, err := gossip.OpenBackup(t.Context(), bytes.NewReader(backup))
	fixture.Must(t, err)
	defer opened.Close()

	var values []byte
	for _, space := range []string{"text", "list"} {
		m := &keepsAll{typ: space}
		fixture.Must(t, opened.Attach(space, m))
		values = append(values, m.values...)
	}
	return values
}

// keepsAll is a model that retains every update, and records their values.
type keepsAll struct {
	typ    string
	values []byte
}

func (m *keepsAll) Type() string                     { return m.typ }
func (*keepsAll) Bind(model.Host) error              { return nil }
func (*keepsAll) Discard(*model.Update)              {}
func (*keepsAll) Supersedes(_, _ *model.Update) bool { return false }

func (m *keepsAll) Apply(u *model.Update) model.Effect {
	m.values = append(m.values, u.Value...)
	return model.Effect{}
}

// After random edits, partitions, and restarts, the nodes show the right elements, and the backup
// of a new node has no others.
func TestBackupHasNoRemovedElement(t *testing.T) {
	seed := *erasureSeed
	if seed == 0 {
		seed = rand.Uint64()
	}
	t.Logf("replay with -erasure-seed=%d", seed)
	t.Run("plain", func(t *testing.T) { bubble.Test(t, func(t *testing.T) { editAndBackUp(t, seed, false) }) })
	t.Run("signed", func(t *testing.T) { bubble.Test(t, func(t *testing.T) { editAndBackUp(t, seed, true) }) })
}

func editAndBackUp(t *testing.T, seed uint64, signed bool) {
	ctx, rng := t.Context(), rand.New(rand.NewPCG(seed, 0))
	names := []string{"a", "b", "c"}
	c := gossiptest.StartWith(t, func(name string) gossip.Config {
		cfg := gossip.Config{Name: name, Dir: t.TempDir()}
		if signed {
			fixture.Signed(&cfg)
		} else {
			collectQuickly(&cfg)
		}
		return cfg
	}, names...)
	nodes := map[string]*sequences{}
	for _, name := range names {
		nodes[name] = attachSequences(t, c.Node(name))
	}

	var inserted []string
	removed, moved := map[string]bool{}, map[string]bool{}
	for range 150 {
		name, ofList := names[rng.IntN(len(names))], rng.IntN(2) == 0
		s := nodes[name]
		synctest.Wait() // so that the elements do not change before the edit
		shown := s.elements(ofList)
		at := rng.IntN(len(shown) + 1)
		switch k := rng.IntN(30); {
		case k < 2:
			c.Partition([]string{name})
		case k == 2:
			c.Heal()
		case k == 3:
			fixture.Must(t, s.node.Flush(ctx))
			fixture.Must(t, fixture.Crash(s.node))
			nodes[name] = attachSequences(t, c.Join(name))
		case k < 9:
			time.Sleep(time.Duration(rng.IntN(8000)) * time.Millisecond)
		case k < 14 && ofList && at < len(shown):
			fixture.Must(t, s.list.Move(ctx, "s", at, rng.IntN(len(shown))))
			moved[shown[at]] = true
		default:
			n := rng.IntN(min(len(shown)-at, 6) + 1)
			for _, elem := range shown[at : at+n] {
				removed[elem] = true
			}
			added := make([]string, rng.IntN(8))
			for i := range added {
				added[i] = string(rune(0x10000 + len(inserted)))
				inserted = append(inserted, added[i])
			}
			if ofList {
				fixture.Must(t, s.list.Replace(ctx, "s", at, n, added...))
			} else {
				fixture.Must(t, s.text.Replace(ctx, "s", at, n, strings.Join(added, "")))
			}
		}
	}
	c.Heal()
	time.Sleep(time.Minute)
	c.Agree()

	fresh := attachSequences(t, c.Join("new"))
	shown := slices.Concat(fresh.elements(false), fresh.elements(true))
	for name, s := range nodes {
		if got := slices.Concat(s.elements(false), s.elements(true)); !slices.Equal(got, shown) {
			t.Errorf("%s shows %+q, and the new node %+q", name, got, shown)
		}
	}
	backup := valuesInBackup(t, fresh.node)
	for _, elem := range inserted {
		isShown := slices.Contains(shown, elem)
		mayStay := removed[elem] && moved[elem] // a concurrent move wins
		if isShown == removed[elem] && !mayStay {
			t.Errorf("element %+q is shown: %v; was removed: %v", elem, isShown, removed[elem])
		}
		if isStored := bytes.Contains(backup, []byte(elem)); isStored != isShown {
			t.Errorf("element %+q is shown: %v; is in the backup: %v", elem, isShown, isStored)
		}
	}
}

// A deleted text stays deleted, and leaves the backups, although a node that was cut off has
// removed one word of it later.
func TestLateRemovalKeepsTextDeleted(t *testing.T) {
	for name, option := range map[string]fixture.Option{"plain": func(*gossip.Config) {}, "signed": fixture.Signed} {
		t.Run(name, func(t *testing.T) {
			bubble.Test(t, func(t *testing.T) {
				c := gossiptest.StartWith(t, func(name string) gossip.Config {
					cfg := gossip.Config{Name: name}
					option(&cfg)
					return cfg
				}, "a", "b", "c")
				a, b, away := attachSequences(t, c.Node("a")), attachSequences(t, c.Node("b")), attachSequences(t, c.Node("c"))
				fixture.Must(t, a.text.Insert(t.Context(), "s", 0, "one two three"))
				c.Agree()

				c.Partition([]string{"c"})
				fixture.Must(t, a.text.Delete(t.Context(), "s"))
				time.Sleep(pastRemoveAfter)
				fixture.Must(t, away.text.Remove(t.Context(), "s", 4, 4))
				c.Heal()
				time.Sleep(2 * time.Minute)

				for _, s := range []*sequences{a, b, away} {
					isStored := bytes.Contains(valuesInBackup(t, s.node), []byte("three"))
					if got := s.text.Get("s"); got != "" || isStored {
						t.Errorf("text %q, in the backup: %v; want it in neither", got, isStored)
					}
				}
			})
		})
	}
}
