//go:build long || race

package sealed_test

import (
	"bytes"
	"encoding/base64"
	"encoding/hex"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/gossiptest"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/internal/bubble"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/sealed"
)

func TestKeysAreCopied(t *testing.T) {
	onOneNode(t, func(t *testing.T, h holder) {
		for _, size := range []int{16, 24, 32} {
			key := slices.Clone(newKey[:size])
			check(t, h.keys.SetKeys(key))
			clear(key)
			check(t, h.Set(t.Context(), "k", "v"), h.keys.SetKeys(newKey[:size]))
			wantValue(t, h.Map, "k", "v")
		}
	})
}

func TestBadKeys(t *testing.T) {
	k := keyring(t, oldKey)
	ids, digits := k.IDs(), hex.EncodeToString(newKey)
	expect := func(err error, want string) {
		t.Helper()
		if err == nil || !strings.Contains(err.Error(), want) || strings.Contains(err.Error(), "disable") || find([]byte(err.Error()), string(newKey[:8])) != "" {
			t.Errorf("got error %v, want %q", err, want)
		}
		if !slices.Equal(k.IDs(), ids) {
			t.Errorf("the keys changed after the error %v", err)
		}
	}
	expect(k.SetKeys(), "no keys")
	expect(k.SetKeys(newKey, nil), "key 2 is empty")
	expect(k.SetKeys([]byte(digits)), "key 1 has 64 bytes")
	expect(k.SetKeys(newKey, oldKey, newKey), "key 3 repeats")
	name := filepath.Join(t.TempDir(), "file")
	wantErr(t, "Load", k.Load(name), os.ErrNotExist)
	for text, want := range map[string]string{
		"# none\n":        "file: the file has no key",
		"plain":           "always encrypted",
		digits + " plain": `file: key 2 is empty or "plain"`,
		digits[:62]:       "file: line 1: key 1: 31 bytes",
	} {
		check(t, os.WriteFile(name, []byte(text), 0o600))
		expect(k.Load(name), want)
	}
}

func TestReloadKeyFile(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		name := filepath.Join(t.TempDir(), "key")
		write := func(text string) { check(t, os.WriteFile(name, []byte(text), 0o600)) }
		write(hex.EncodeToString(oldKey) + "\n")
		keys, err := sealed.LoadKeyring(name)
		check(t, err)
		node := gossiptest.StartWith(t, func(string) gossip.Config {
			return gossip.Config{Reload: map[string]func() error{"key": func() error { return keys.Load(name) }}}
		}, "a").Node("a")
		write("\ufeff" + base64.StdEncoding.EncodeToString(newKey) + " # new\r\n" + hex.EncodeToString(oldKey))
		want := keyring(t, newKey, oldKey).IDs()
		gossiptest.Eventually(t, "the keys change", func() bool { return slices.Equal(keys.IDs(), want) })
		write("plain")
		gossiptest.Eventually(t, "the failure is reported", func() bool { return len(node.Status().FailedReloads) == 1 })
	})
}

func TestKeyringPrintsOnlyIDs(t *testing.T) {
	k := keyring(t, oldKey)
	if got, want := fmt.Sprint(k), "sealed.Keyring["+k.IDs()[0]+"]"; got != want {
		t.Errorf("got %s, want %s", got, want)
	}
	type config struct{ keys *sealed.Keyring }
	for _, v := range []any{k, config{k}, &config{k}, []*sealed.Keyring{k}} {
		var out bytes.Buffer
		slog.New(slog.NewJSONHandler(&out, nil)).Info("", "v", v)
		slog.New(slog.NewTextHandler(&out, nil)).Info("", "v", v)
		for verb := range strings.FieldsSeq("%v %+v %#v %s %q %x %d") {
			fmt.Fprintf(&out, verb+"\n", v)
		}
		for _, secret := range [][]byte{oldKey, extract(oldKey)} {
			text, part := out.String(), secret[:8]
			if find(out.Bytes(), string(part)) != "" || strings.Contains(text, strings.Trim(fmt.Sprint(part), "[]")) ||
				strings.Contains(text, strings.Trim(strings.TrimPrefix(fmt.Sprintf("%#v", part), "[]byte"), "{}")) {
				t.Errorf("a %T shows its key:\n%s", v, text)
			}
		}
	}
}
