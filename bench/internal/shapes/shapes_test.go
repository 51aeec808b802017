package shapes

import (
	"slices"
	"strings"
	"testing"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/transport/memnet"
)

// Every collection accepts the records that it was given, and no others.
func TestCheck(t *testing.T) {
	for _, listed := range shapes {
		if listed.attach == nil && listed.name != "edit-10" {
			continue
		}
		t.Run(listed.name, func(t *testing.T) {
			s, err := findShape(listed.name)
			if err != nil {
				t.Fatal(err)
			}
			n := startAlone(t, s)
			written, _, err := s.history(t.Context(), s, n, s.layout.records(0, 20))
			if err != nil {
				t.Fatal(err)
			}
			kept, err := n.data.thin(t.Context(), written, resyncStep)
			if err != nil {
				t.Fatal(err)
			}
			if err := n.data.check(kept); err != nil {
				t.Errorf("check(the records that remain) = %v, want nil", err)
			}

			altered := slices.Clone(kept)
			altered[5].text = altered[5].key() + altered[6].value()
			wrong := map[string][]record{"more": written, "fewer": kept[:len(kept)-1], "altered": altered}
			for name, want := range wrong {
				if n.data.check(want) == nil {
					t.Errorf("check(%s records) = nil, want an error", name)
				}
			}
		})
	}
}

func startAlone(t *testing.T, s shape) *node {
	t.Helper()
	endpoint, err := memnet.New(memnet.Config{}).Join("a")
	if err != nil {
		t.Fatal(err)
	}
	n, err := start(t.Context(), s, gossip.Config{Name: "a", Transport: endpoint})
	if err != nil {
		t.Fatal(err)
	}

	t.Cleanup(func() {
		if err := n.close(); err != nil {
			t.Error(err)
		}
	})
	return n
}

func TestPrint(t *testing.T) {
	// A join has a fixed cost of 1 s. Plain keys take another 1 µs each, apart from an outlier.
	r := results{
		fixed: []costs{{joinPath: {1, 10}}},
		trials: map[string][]costs{
			"plain": {{joinPath: {2, 1e6}}, {joinPath: {9, 1e6}}, {joinPath: {2, 1e6}}},
			"twice": {{joinPath: {3, 1e6}}},
			"steep": {{joinPath: {3.5, 1e6}}},
			"small": {{joinPath: {1.1, 1e5}}},
		},
	}
	var out strings.Builder
	r.print(&out, 1e6, []string{"twice", "steep", "small"})

	got := strings.Join(strings.Fields(out.String()), " ")
	for _, want := range []string{"twice – – 2.0 2.0× –", "steep – – 2.5 2.5×* –", "small – – 1.0 1.0× –", "(1 marked)"} {
		if !strings.Contains(got, want) {
			t.Errorf("the table lacks %q:\n%s", want, &out)
		}
	}
}
