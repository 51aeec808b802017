//go:build system

// Package upgrade runs nodes of an earlier release and of the current code in one cluster, and
// opens data that the earlier release has stored:
//
//	go test -tags system ./examples/kv/e2e/upgrade [-released 81a32fe,627c2be]
//
// It builds the releases in .ci/releases from the repository's history, so it needs git and tar.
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
	"runtime"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/insecure-scuttlebutt/scuttlebutt/examples/internal/proctest"
)

var released = flag.String("released", "", "test only the releases with these comma-separated `commits` (default: all in .ci/releases)")

// The sources of the test programs, relative to the root of the module.
const (
	engineSource   = "./examples/kv/e2e/upgrade/engine"
	presenceSource = "./examples/kv/e2e/upgrade/presence"
	memberSource   = "./examples/internal/lifecycle/member"
)

// A release holds the paths of the binaries built from one commit.
type release struct {
	name     string
	number   string // of an earlier release, such as 0.4
	kv       string // the daemon of examples/kv
	engine   string // the command in ./engine
	presence string // the command in ./presence
	member   string // the command in memberSource, if the release has groups and blobs

	durable       bool // it can store its data on disk
	certificates  bool // its daemon can use mutual TLS for gossip
	verdicts      bool // its repairs tell a deleted update from a missing one
	calls         bool // its transport accepts calls
	listsReleases bool // its daemon shows the release of each member
}

// The tests mix the current code with each of the earlier releases.
var (
	current         release
	earlierReleases []release
)

// forEachRelease runs test in a parallel subtest for each earlier release.
func forEachRelease(t *testing.T, test func(t *testing.T, earlier release)) {
	t.Parallel()
	for _, r := range earlierReleases {
		t.Run(r.name, func(t *testing.T) {
			t.Parallel()
			test(t, r)
		})
	}
}

func TestMain(m *testing.M) {
	flag.Set("test.parallel", strconv.Itoa(3*runtime.GOMAXPROCS(0))) // the clusters mostly wait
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

// buildAll builds the selected releases, and the current code into the temporary directory dir.
func buildAll(dir string) error {
	root, err := filepath.Abs("../../../..")
	if err != nil {
		return err
	}
	list, err := os.ReadFile(filepath.Join(root, ".ci/releases"))
	if err != nil {
		return err
	}
	all := strings.Fields(string(list)) // in order, from 0.1
	selected := all
	if *released != "" {
		selected = strings.Split(*released, ",")
	}
	for _, name := range selected {
		i := slices.IndexFunc(all, func(commit string) bool {
			return strings.HasPrefix(commit, name) || strings.HasPrefix(name, commit)
		})
		if i < 0 {
			return fmt.Errorf(".ci/releases has no release %q", name)
		}
		r, err := buildEarlier(root, dir, all[i])
		if err != nil {
			return err
		}
		r.number = fmt.Sprint("0.", i+1)
		r.listsReleases = i+1 >= 4
		earlierReleases = append(earlierReleases, r)
	}
	current, err = build(root, dir, "the current code")
	return err
}

// buildEarlier builds a release together with the current source of the test programs. It keeps the source
// and the binaries in .ci/bin, so that later runs need not compile or link them.
func buildEarlier(root, dir, commit string) (release, error) {
	source := filepath.Join(root, ".ci/bin", commit)
	if _, err := os.Stat(source); err != nil {
		if err := extract(root, dir, commit, source); err != nil {
			return release{}, err
		}
	}
	for _, program := range []string{engineSource, presenceSource, memberSource} {
		to := filepath.Join(source, program)
		if err := errors.Join(os.RemoveAll(to), os.CopyFS(to, os.DirFS(filepath.Join(root, program)))); err != nil {
			return release{}, err
		}
	}
	return build(source, filepath.Join(source, "bin"), commit)
}

// extract writes the source of the earlier release to the directory source.
func extract(root, dir, commit, source string) error {
	archive := filepath.Join(dir, "source.tar")
	if err := proctest.Run(exec.Command("git", "-C", root, "archive", "-o", archive, commit)); err != nil {
		return fmt.Errorf("%w\nthe earlier release is taken from the history; a shallow clone needs git fetch --unshallow", err)
	}
	part := source + ".part" // renamed when it is complete
	if err := os.MkdirAll(part, 0o755); err != nil {
		return err
	}
	if err := proctest.Run(exec.Command("tar", "-C", part, "-xf", archive)); err != nil {
		return err
	}
	return os.Rename(part, source)
}

// build builds the binaries of a source tree into the directory to, and detects its features.
func build(tree, to, name string) (release, error) {
	r := release{name: name, kv: filepath.Join(to, "kv"), engine: filepath.Join(to, "engine"), presence: filepath.Join(to, "presence")}
	_, err := os.Stat(filepath.Join(tree, "gossip/store"))
	r.durable = err == nil
	_, err = os.Stat(filepath.Join(tree, "gossip/transport/swim/calls.go"))
	r.calls = err == nil
	args := []string{"-tags=system", "./examples/kv", engineSource, presenceSource}
	if _, err := os.Stat(filepath.Join(tree, "gossip/blob")); err == nil {
		r.member, args = filepath.Join(to, "member"), append(args, memberSource)
	}
	if err := proctest.Build(tree, to+string(filepath.Separator), args...); err != nil {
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
