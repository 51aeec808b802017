//go:build system

// Package upgrade runs nodes of an earlier release and of the current code in one cluster, and
// opens data that the earlier release has stored:
//
//	go test -tags system ./examples/kv/e2e/upgrade -released 81a32fe
//
// It builds the earlier release from the repository's history.
package upgrade

import (
	"bytes"
	"errors"
	"flag"
	"fmt"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"testing"
)

var released = flag.String("released", "a77ffdc", "the `commit` of the earlier release")

// A release holds the paths of the binaries built from one commit.
type release struct {
	name   string
	kv     string // the daemon of examples/kv
	engine string // the command in ./engine

	durable      bool // it can store its data on disk
	certificates bool // its daemon can use mutual TLS for gossip
	verdicts     bool // its repairs tell a deleted update from a missing one
	calls        bool // its transport accepts calls
}

// earlier and current are the releases that the tests mix.
var earlier, current release

func TestMain(m *testing.M) {
	flag.Parse()
	os.Exit(func() int {
		dir, err := os.MkdirTemp("", "upgrade-")
		if err != nil {
			fmt.Fprintln(os.Stderr, err)
			return 1
		}
		defer os.RemoveAll(dir)
		if err := buildAll(dir); err != nil {
			fmt.Fprintln(os.Stderr, err)
			return 1
		}
		return m.Run()
	}())
}

// buildAll builds both releases into dir. It keeps the earlier release's source in .ci/bin, so that
// later runs can use the build cache.
func buildAll(dir string) error {
	root, err := filepath.Abs("../../../..")
	if err != nil {
		return err
	}
	source := filepath.Join(root, ".ci/bin", *released)
	if _, err := os.Stat(source); err != nil {
		if err := extract(root, dir, source); err != nil {
			return err
		}
	}
	command, err := os.ReadFile("engine/main.go")
	if err != nil {
		return err
	}
	if err := os.WriteFile(filepath.Join(source, "examples/kv/e2e/upgrade/engine/main.go"), command, 0o644); err != nil {
		return err
	}
	if earlier, err = build(source, filepath.Join(dir, "earlier"), *released); err != nil {
		return err
	}
	current, err = build(root, filepath.Join(dir, "present"), "the current code")
	return err
}

// extract writes the source of the earlier release to the directory source.
func extract(root, dir, source string) error {
	archive := filepath.Join(dir, "source.tar")
	if err := run(root, "git", "archive", "-o", archive, *released); err != nil {
		return fmt.Errorf("%w\nthe earlier release is taken from the history; a shallow clone needs git fetch --unshallow", err)
	}
	part := source + ".part" // renamed when it is complete
	if err := os.MkdirAll(filepath.Join(part, "examples/kv/e2e/upgrade/engine"), 0o755); err != nil {
		return err
	}
	if err := run(part, "tar", "-xf", archive); err != nil {
		return err
	}
	return os.Rename(part, source)
}

// build builds the binaries of a source tree into the directory to, and detects its features.
func build(tree, to, name string) (release, error) {
	r := release{name: name, kv: filepath.Join(to, "kv"), engine: filepath.Join(to, "engine")}
	_, err := os.Stat(filepath.Join(tree, "gossip/store"))
	r.durable = err == nil
	_, err = os.Stat(filepath.Join(tree, "gossip/transport/swim/calls.go"))
	r.calls = err == nil
	if err := run(tree, "go", "build", "-buildvcs=false", "-tags=system", "-o", to+string(filepath.Separator), "./examples/kv", "./examples/kv/e2e/upgrade/engine"); err != nil {
		return r, err
	}
	usage, err := exec.Command(r.kv, "-h").CombinedOutput()
	if !bytes.Contains(usage, []byte("-bind")) {
		return r, errors.Join(fmt.Errorf("kv -h of %s printed %q, want the daemon's flags", name, usage), err)
	}
	r.certificates = bytes.Contains(usage, []byte("-tls-ca"))
	messages, err := os.ReadFile(filepath.Join(tree, "gossip/message/message.go"))
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return r, err
	}
	r.verdicts = bytes.Contains(messages, []byte("RepairVerdict"))
	return r, nil
}

func run(dir, name string, args ...string) error {
	cmd := exec.Command(name, args...)
	var out bytes.Buffer
	cmd.Dir, cmd.Stdout, cmd.Stderr = dir, &out, &out
	if err := cmd.Run(); err != nil {
		return fmt.Errorf("%v: %w\n%s", cmd.Args, err, &out)
	}
	return nil
}
