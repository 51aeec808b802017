package main

import (
	"bytes"
	"context"
	"flag"
	"slices"
	"strings"
	"testing"

	"github.com/insecure-scuttlebutt/scuttlebutt/examples/kv/internal/cli"
	"github.com/insecure-scuttlebutt/scuttlebutt/examples/kv/internal/flagutil"
	"github.com/insecure-scuttlebutt/scuttlebutt/examples/kv/internal/kvtest"
)

// Each of the test's secrets contains this text.
const secretMark = "5ec2e7c0de"

// checkPrintsNoSecret runs the program with a context that has ended, so that it never waits.
func checkPrintsNoSecret(t *testing.T, args ...string) {
	t.Helper()
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	var out, errs bytes.Buffer
	run(ctx, args, &out, &errs)
	if text := out.String() + errs.String(); strings.Contains(text, secretMark) {
		t.Errorf("kv %q prints the secret: %s", args, text)
	}
}

func TestMisplacedSecrets(t *testing.T) {
	t.Chdir(t.TempDir())
	t.Setenv(cli.EnvHTTP, kvtest.Listen(t).Addr().String())
	hexKey := secretMark + strings.Repeat("0f", 27)
	keys := []string{
		hexKey,
		"plain," + hexKey,
		"/" + secretMark + strings.Repeat("Ab+/", 8) + "=",
		"-----BEGIN PRIVATE KEY-----\n" + secretMark + "\n-----END PRIVATE KEY-----\n",
	}
	tokens := []string{secretMark, "-" + secretMark, "write token " + secretMark}
	const local = "127.0.0.1:0"
	daemon := []string{"-bind", local, "-http", local, "-name", "a"}

	for _, secret := range slices.Concat(keys, tokens) {
		for _, line := range []string{
			"S", "-S", "--=S", "-key plain S", "-zone -key S", "-version S", "help S", "version S", "version -json=S", "-json S",
			"-key-file S", "-access S", "-tls-cert . -tls-key S", "-tls-cert S -tls-key .", "-tls-cert . -tls-key . -tls-ca S",
			"-data d -restore S", "-flow S", "-sync S", "-detector S", "-log-level S", "-log-format S", "-max-keys S", "-refill=S",
			"get k -timeout S", "get k S", "get k -S", "get k -tls-ca S", "get k -tls-ca . -tls-cert . -tls-key S", "import -- S",
		} {
			var args []string
			for word := range strings.FieldsSeq(line) {
				args = append(args, strings.ReplaceAll(word, "S", secret))
			}
			if line[0] == '-' && !strings.HasPrefix(line, "-json") {
				args = slices.Concat(daemon, args)
			}
			checkPrintsNoSecret(t, args...)
		}
	}

	// A token could be a valid address or the name of a new file, but a key is recognized anywhere.
	for _, key := range keys {
		for _, command := range []string{"join", "backup", "export"} {
			checkPrintsNoSecret(t, command, "--", key)
		}
		for _, set := range []struct {
			flags *flag.FlagSet
			args  []string
		}{{flagSet(new(options), new(rawFlags)), daemon}, {cli.Flags(), []string{"put", "k", "v"}}} {
			set.flags.VisitAll(func(f *flag.Flag) {
				checkPrintsNoSecret(t, slices.Concat(set.args, []string{"-" + f.Name, "-key=" + key})...)
				if slices.Contains([]string{"key", "name", "cluster", "zone"}, f.Name) { // these take any text
					return
				}
				checkPrintsNoSecret(t, slices.Concat(set.args, []string{"-" + f.Name + "=" + key})...)
				t.Run(f.Name, func(t *testing.T) {
					t.Setenv(flagutil.Variable(f.Name), key)
					checkPrintsNoSecret(t, set.args...)
				})
			})
		}
	}
}

// A name that is clearly a path still appears in the error.
func TestMissingFileIsNamed(t *testing.T) {
	file := t.TempDir() + "/missing"
	if _, stderr, code := runHere(t, "-key-file", file); code != exitFailed || !strings.Contains(stderr, file) {
		t.Errorf("got status %d and %q, want 1 and the file's name", code, stderr)
	}
}
