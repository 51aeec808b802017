package versus

import (
	"bytes"
	"context"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"strings"

	"github.com/insecure-scuttlebutt/scuttlebutt/bench/internal/checkout"
	"github.com/insecure-scuttlebutt/scuttlebutt/bench/internal/cli"
)

// Paths in the repository.
const (
	releasesFile = ".ci/releases"
	probeDir     = "bench/internal/versus/probe"
)

// A release is a commit to compare with.
type release struct {
	name   string // as the user or the list of releases gave it
	commit string
}

// findReleases resolves the named commits. Without names, it returns all releases that the history
// has, and reports the others to warnings.
func findReleases(ctx context.Context, r checkout.Repository, names []string, warnings io.Writer) ([]release, error) {
	explicit := len(names) > 0
	if !explicit {
		list, err := os.ReadFile(filepath.Join(string(r), releasesFile))
		if err != nil {
			return nil, err
		}
		names = strings.Fields(string(list))
	}
	var found []release
	for _, name := range names {
		commit, err := r.Resolve(ctx, name)
		switch {
		case err == nil:
			found = append(found, release{name, commit})
		case ctx.Err() != nil:
			return nil, err
		case explicit:
			return nil, cli.Usagef("-release: the history has no commit %q%s", name, r.ShallowHint(ctx))
		default:
			fmt.Fprintf(warnings, "versus: skipping %s, which the history lacks%s\n", name, r.ShallowHint(ctx))
		}
	}
	if len(found) == 0 {
		return nil, fmt.Errorf("the history has none of the releases in %s%s", releasesFile, r.ShallowHint(ctx))
	}
	return found, nil
}

// build compiles the probe in a source tree, and returns the path of the program. All files that it
// creates are in tmp.
func build(ctx context.Context, tree, tmp, name string) (string, error) {
	tags, err := buildTags(tree)
	if err != nil {
		return "", err
	}

	return checkout.Build(ctx, tree, probeDir+"/run", tags, tmp, name)
}

// buildTags returns the tags that leave out the parts of the probe that a tree cannot compile.
func buildTags(tree string) (string, error) {
	source := os.DirFS(tree)
	names, err := fs.Glob(source, "model/*.go")
	if err != nil {
		return "", err
	}
	for _, name := range names {
		code, err := fs.ReadFile(source, name)
		if err != nil {
			return "", err
		}
		if bytes.Contains(code, []byte("type PresenceMap[")) {
			return "", nil
		}
	}
	return "nopresencemap", nil
}
