// Package checkout builds a measuring program, or probe, against the working tree or against an
// earlier commit of the library.
package checkout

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
)

// A Repository is the top directory of a git checkout of this project.
type Repository string

// Find returns the repository that contains dir. The repository must have the directory probeDir.
func Find(ctx context.Context, dir, probeDir string) (Repository, error) {
	out, err := Output(Command(ctx, dir, "git", "rev-parse", "--show-toplevel"))
	if err != nil {
		return "", fmt.Errorf("releases are taken from the history, which needs git and a clone of the repository: %w", err)
	}
	top := strings.TrimSpace(string(out))
	if _, err := os.Stat(filepath.Join(top, probeDir)); err != nil {
		return "", fmt.Errorf("%s is not a clone of this project: %w", top, err)
	}
	return Repository(top), nil
}

// Resolve returns the full hash of the named commit.
func (r Repository) Resolve(ctx context.Context, name string) (string, error) {
	commit, err := r.Git(ctx, "rev-parse", "--verify", "--quiet", "--end-of-options", name+"^{commit}")
	return strings.TrimSpace(string(commit)), err
}

// ShallowHint returns advice to append to a message about a missing commit, or "" if the clone is
// not shallow.
func (r Repository) ShallowHint(ctx context.Context) string {
	if out, _ := r.Git(ctx, "rev-parse", "--is-shallow-repository"); bytes.HasPrefix(out, []byte("true")) {
		return "; this clone is shallow, so run git fetch --unshallow"
	}
	return ""
}

// Git runs git in the repository, and returns its output.
func (r Repository) Git(ctx context.Context, args ...string) ([]byte, error) {
	return Output(Command(ctx, string(r), "git", args...))
}

// Extract writes the source of a commit to dir, with the working tree's probeDir in place of
// its own.
func (r Repository) Extract(ctx context.Context, commit, probeDir, dir string) error {
	archive, err := r.Git(ctx, "archive", "--format=tar", commit)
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

// Build compiles the main package in the directory pkg of a source tree, and returns the path of
// the program. All files that it creates are in tmp, which must be an absolute path. With
// -trimpath, the build cache does not depend on where the tree is.
func Build(ctx context.Context, tree, pkg, tmp, name string) (string, error) {
	program := filepath.Join(tmp, name+".exe") // Windows needs the suffix
	cmd := Command(ctx, tree, "go", "build", "-trimpath", "-buildvcs=false", "-o", program, "./"+pkg)
	cmd.Env = append(cmd.Environ(), "GOWORK=off", "GOTMPDIR="+tmp)
	// An interrupt lets go wait for its compilers, which would otherwise keep writing to tmp.
	cmd.Cancel = func() error { return cmd.Process.Signal(os.Interrupt) }
	_, err := Output(cmd)
	return program, err
}

// Command returns a command that runs in dir, and is killed when ctx is done.
func Command(ctx context.Context, dir, name string, args ...string) *exec.Cmd {
	cmd := exec.CommandContext(ctx, name, args...)
	cmd.Dir, cmd.WaitDelay = dir, 10*time.Second
	return cmd
}

// Output runs cmd and returns its standard output. An error includes its standard error.
func Output(cmd *exec.Cmd) ([]byte, error) {
	var stderr bytes.Buffer
	cmd.Stderr = &stderr
	out, err := cmd.Output()
	if message := bytes.TrimSpace(stderr.Bytes()); err != nil && len(message) > 0 {
		err = fmt.Errorf("%s (%w)", message, err)
	}
	return out, err
}
