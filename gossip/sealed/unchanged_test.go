//go:build long || race

package sealed_test

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/gossiptest"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/internal/bubble"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/internal/tests/fixture"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/sealed"
	"github.com/insecure-scuttlebutt/scuttlebutt/model"
)

// A user is another version of the type of storedUser. It has renamed Name, and lacks the nested field Zip.
type user struct {
	Title string
	Home  struct{ City string }
}

var (
	storedUser  = map[string]any{"Name": "amy", "Home": map[string]any{"City": "Oslo", "Zip": "0150"}}
	decodedUser = user{Home: struct{ City string }{"Oslo"}}
)

const migratedUser = "map[Home:map[City:Oslo] Title:]"

// userJSON stores users as JSON. If padded is set, it never encodes one the same way twice.
type userJSON struct{ padded *paddedJSON }

func (c userJSON) Append(b []byte, v user) ([]byte, error) {
	if c.padded != nil {
		return c.padded.Append(b, v)
	}
	text, err := json.Marshal(v)
	return append(b, text...), err
}

func (userJSON) Decode(b []byte) (v user, err error) {
	err = json.Unmarshal(b, &v)
	return v, err
}

// A userEdit is an edit of a plain or a sealed map of users.
type userEdit interface {
	Set(key string, v user) error
	SetTTL(key string, v user, ttl time.Duration) error
	Delete(key string)
}

// Each script is one edit.
var putBackScripts = []struct {
	calls    []string
	writes   int
	migrates bool
}{
	{calls: []string{"put back"}},
	{calls: []string{"put back", "put back"}},
	{calls: []string{"change", "put back"}},
	{calls: []string{"put back", "change other"}, writes: 2},
	{calls: []string{"delete other", "put back"}, writes: 2},
	{calls: []string{"change", "put back", "change other"}, writes: 2},
	{calls: []string{"delete", "put back"}, writes: 1},
	{calls: []string{"force"}, writes: 1, migrates: true},
	{calls: []string{"put back", "force"}, writes: 1, migrates: true},
}

func runCalls(e userEdit, calls []string) (err error) {
	for _, call := range calls {
		switch call {
		case "put back":
			err = errors.Join(err, e.Set("k", decodedUser))
		case "force":
			err = errors.Join(err, e.SetTTL("k", decodedUser, 0))
		case "change":
			err = errors.Join(err, e.Set("k", user{Title: "new"}))
		case "change other":
			err = errors.Join(err, e.Set("other", user{Title: "new"}))
		case "delete":
			e.Delete("k")
		case "delete other":
			e.Delete("other")
		}
	}
	return err
}

// twoVersions is a cluster in which node a writes storedUser, and node b reads it as a user. Node b has rotated
// the encryption key.
type twoVersions struct {
	cluster     *gossiptest.Cluster
	plain       model.Map[any]
	plainUsers  model.Map[user]
	sealed      *sealed.Map[any]
	sealedUsers *sealed.Map[user]
}

func withTwoVersions(t *testing.T, f func(*testing.T, *twoVersions)) {
	for name, codec := range map[string]model.Codec[user]{"default": nil, "json": userJSON{}, "varying": userJSON{new(paddedJSON)}} {
		t.Run(name, func(t *testing.T) {
			bubble.Test(t, func(t *testing.T) { f(t, startTwoVersions(t, codec)) })
		})
	}
}

func startTwoVersions(t *testing.T, codec model.Codec[user]) *twoVersions {
	v := &twoVersions{cluster: gossiptest.Start(t, "a", "b")}
	a, b := v.cluster.Node("a"), v.cluster.Node("b")
	if codec != nil {
		v.plain.Codec = new(paddedJSON)
		v.plainUsers.Codec = codec
	}
	fixture.Must(t, a.Attach("p", &v.plain))
	fixture.Must(t, b.Attach("p", &v.plainUsers))

	oldKey, newKey := bytes.Repeat([]byte{1}, 32), bytes.Repeat([]byte{2}, 32)
	keys, err := sealed.NewKeyring(oldKey, newKey)
	fixture.Must(t, err)
	v.sealed, err = sealed.Attach(a, "s", keys, v.plain.Codec)
	fixture.Must(t, err)
	rotated, err := sealed.NewKeyring(newKey, oldKey)
	fixture.Must(t, err)
	v.sealedUsers, err = sealed.Attach(b, "s", rotated, codec)
	fixture.Must(t, err)

	fixture.Must(t, v.plain.Set(t.Context(), "k", storedUser))
	fixture.Must(t, v.sealed.Set(t.Context(), "k", storedUser))
	v.cluster.Agree()
	return v
}

func (v *twoVersions) wantWrites(t *testing.T, want int, write func() error) {
	t.Helper()
	before := writesOf(v.cluster.Node("b"))
	fixture.Must(t, write())
	if got := writesOf(v.cluster.Node("b")) - before; got != want {
		t.Errorf("wrote %d updates, want %d", got, want)
	}
}

func (v *twoVersions) wantStored(t *testing.T, want string) {
	t.Helper()
	v.cluster.Agree()
	plain, _ := v.plain.Get("k")
	opened, _, _ := v.sealed.Get("k")
	if fmt.Sprint(plain) != want || fmt.Sprint(opened) != want {
		t.Errorf("the plain value is %v and the sealed one %v, want %s", plain, opened, want)
	}
}

func TestOnlyForcedWriteDropsStoredFields(t *testing.T) {
	for _, script := range putBackScripts {
		t.Run(fmt.Sprint(script.calls), func(t *testing.T) {
			withTwoVersions(t, func(t *testing.T, v *twoVersions) {
				v.wantWrites(t, script.writes, func() error {
					return v.plainUsers.Edit(t.Context(), func(e *model.MapEdit[user]) error { return runCalls(e, script.calls) })
				})
				v.wantWrites(t, script.writes, func() error {
					return v.sealedUsers.Edit(t.Context(), func(e *sealed.Edit[user]) error { return runCalls(e, script.calls) })
				})
				want := fmt.Sprint(storedUser)
				if script.migrates {
					want = migratedUser
				}
				v.wantStored(t, want)
				if stale := slices.Collect(v.sealedUsers.Stale()); script.writes > 0 && len(stale) > 0 {
					t.Errorf("the edit wrote %q with the old encryption key", stale)
				}
			})
		})
	}
}

func TestCompareAndSetAndResealKeepStoredFields(t *testing.T) {
	withTwoVersions(t, func(t *testing.T, v *twoVersions) {
		v.wantWrites(t, 0, func() error { return v.plainUsers.CompareAndSet(t.Context(), "k", decodedUser, decodedUser) })
		v.wantWrites(t, 0, func() error { return v.sealedUsers.CompareAndSet(t.Context(), "k", decodedUser, decodedUser) })
		v.wantWrites(t, 1, func() error { return v.sealedUsers.Reseal(t.Context(), "k") })
		v.wantStored(t, fmt.Sprint(storedUser))
	})
}
