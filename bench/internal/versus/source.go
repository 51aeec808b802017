package versus

import (
	"archive/tar"
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"os/exec"
	"path"
	"path/filepath"
	"strings"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/bench/internal/cli"
)

// Paths in the repository.
const (
	releasesFile = ".ci/releases"
	probeDir     = "bench/internal/versus/probe"
)

// A repository is the top directory of a git checkout of this project.
type repository string

// findRepository returns the repository that contains dir.
func findRepository(ctx context.Context, dir string) (repository, error) {
	out, err := output(command(ctx, dir, "git", "rev-parse", "--show-toplevel"))
	if err != nil {
		return "", fmt.Errorf("releases are taken from the history, which needs git and a clone of the repository: %w", err)
	}
	top := strings.TrimSpace(string(out))
	if _, err := os.Stat(filepath.Join(top, probeDir)); err != nil {
		return "", fmt.Errorf("%s is not a clone of this project: %w", top, err)
	}
	return repository(top), nil
}

// A release is a commit to compare with.
type release struct {
	name   string // as the user or the list of releases gave it
	commit string
}

// releases resolves the named commits. Without names, it returns all releases that the history has,
// and reports the others to warnings.
func (r repository) releases(ctx context.Context, names []string, warnings io.Writer) ([]release, error) {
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
		commit, err := r.git(ctx, "rev-parse", "--verify", "--quiet", "--end-of-options", name+"^{commit}")
		switch {
		case err == nil:
			found = append(found, release{name, strings.TrimSpace(string(commit))})
		case ctx.Err() != nil:
			return nil, err
		case explicit:
			return nil, cli.Usagef("-release: the history has no commit %q%s", name, r.shallowHint(ctx))
		default:
			fmt.Fprintf(warnings, "versus: skipping %s, which the history lacks%s\n", name, r.shallowHint(ctx))
		}
	}
	if len(found) == 0 {
		return nil, fmt.Errorf("the history has none of the releases in %s%s", releasesFile, r.shallowHint(ctx))
	}
	return found, nil
}

// shallowHint returns advice to append to a message about a missing commit, or "" if the clone is not
// shallow.
func (r repository) shallowHint(ctx context.Context) string {
	if out, _ := r.git(ctx, "rev-parse", "--is-shallow-repository"); bytes.HasPrefix(out, []byte("true")) {
		return "; this clone is shallow, so run git fetch --unshallow"
	}
	return ""
}

func (r repository) git(ctx context.Context, args ...string) ([]byte, error) {
	return output(command(ctx, string(r), "git", args...))
}

// extract writes the source of a commit to dir, with the working tree's probe in place of its own.
func (r repository) extract(ctx context.Context, commit, dir string) error {
	archive, err := r.git(ctx, "archive", "--format=tar", commit)
	if err != nil {
		return err
	}
	if err := untar(archive, dir); err != nil {
		return err
	}
	probe := filepath.Join(dir, probeDir)
	if err := os.RemoveAll(probe); err != nil {
		return err
	}
	return os.CopyFS(probe, os.DirFS(filepath.Join(string(r), probeDir)))
}

// untar creates dir, and writes the regular files of a tar archive to it.
func untar(archive []byte, dir string) error {
	if err := os.Mkdir(dir, fs.ModePerm); err != nil {
		return err
	}
	root, err := os.OpenRoot(dir)
	if err != nil {
		return err
	}
	defer func() { _ = root.Close() }() // it buffers nothing
	for files := tar.NewReader(bytes.NewReader(archive)); ; {
		h, err := files.Next()
		if errors.Is(err, io.EOF) {
			return nil
		} else if err != nil {
			return err
		}
		if h.Typeflag != tar.TypeReg {
			continue
		}
		content, err := io.ReadAll(files)
		if err != nil {
			return err
		}
		if err := errors.Join(root.MkdirAll(path.Dir(h.Name), fs.ModePerm), root.WriteFile(h.Name, content, 0o644)); err != nil {
			return err
		}
	}
}

// build compiles the probe in a source tree, and returns the path of the program. All files that it
// creates are in tmp. With -trimpath, the build cache does not depend on where the tree is.
func build(ctx context.Context, tree, tmp, name string) (string, error) {
	tags, err := buildTags(tree)
	if err != nil {
		return "", err
	}

	program := filepath.Join(tmp, name+".exe") // Windows needs the suffix
	cmd := command(ctx, tree, "go", "build", "-trimpath", "-buildvcs=false", "-tags="+tags, "-o", program, "./"+probeDir+"/run")
	cmd.Env = append(cmd.Environ(), "GOWORK=off", "GOTMPDIR="+tmp)
	// An interrupt lets go wait for its compilers, which would otherwise keep writing to tmp.
	cmd.Cancel = func() error { return cmd.Process.Signal(os.Interrupt) }
	_, err = output(cmd)
	return program, err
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

func command(ctx context.Context, dir, name string, args ...string) *exec.Cmd {
	cmd := exec.CommandContext(ctx, name, args...)
	cmd.Dir, cmd.WaitDelay = dir, 10*time.Second
	return cmd
}

// output runs cmd and returns its standard output. An error includes its standard error.
func output(cmd *exec.Cmd) ([]byte, error) {
	var stderr bytes.Buffer
	cmd.Stderr = &stderr
	out, err := cmd.Output()
	if message := bytes.TrimSpace(stderr.Bytes()); err != nil && len(message) > 0 {
		err = fmt.Errorf("%s (%w)", message, err)
	}
	return out, err
}
