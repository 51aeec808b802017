//go:build long || race

package sealed_test

import (
	"slices"
	"testing"
	"testing/synctest"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/gossiptest"
)

func TestKeysNeedsNoKeyring(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := gossiptest.Start(t, "a", "b")
		writer := attach[string](t, c.Node("a"), "s", keyring(t, oldKey))
		keyless := attach[string](t, c.Node("b"), "s", nil)
		for _, key := range []string{"db/2", "mail", "db/1", "db/old"} {
			check(t, writer.Set(t.Context(), key, "secret"))
		}
		check(t, writer.Delete(t.Context(), "db/old"))
		c.Agree()

		want := []string{"db/1", "db/2"}
		if got := slices.Collect(keyless.Keys("db/")); !slices.Equal(got, want) {
			t.Errorf("Keys = %q, want %q", got, want)
		}
	})
}
