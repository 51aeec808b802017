package processes

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"runtime"

	"github.com/insecure-scuttlebutt/scuttlebutt/bench/internal/checkout"
	"github.com/insecure-scuttlebutt/scuttlebutt/bench/internal/cli"
)

// nodeDir is the directory of the node programs in the repository.
const nodeDir = "bench/internal/scale/processes/node"

// A system is a node program that has been built.
type system struct {
	name, program string
	hasData       bool // plain memberlist has none
}

// Run runs the scale subcommand.
func Run(ctx context.Context, args []string, stdout, stderr io.Writer) error {
	o, err := parseFlags(args, stdout)
	if err != nil {
		return err
	}

	if err := o.run(ctx, stdout, stderr); err != nil {
		return fmt.Errorf("scale: %w", err)
	}
	return nil
}

// run measures each system, and prints the results. If it fails or is interrupted, it still prints
// the finished phases. It leaves no processes or files behind.
func (o options) run(ctx context.Context, stdout, progress io.Writer) (err error) {
	if runtime.GOOS != "linux" {
		return errors.New("-processes needs Linux, whose kernel counts the CPU time and traffic")
	}

	parent, err := filepath.Abs(os.TempDir())
	if err != nil {
		return err
	}
	tmp, err := os.MkdirTemp(parent, "bench-scale-")
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, os.RemoveAll(tmp)) }()

	systems, err := o.buildSystems(ctx, tmp, progress)
	if err != nil {
		return err
	}

	var rows []result
	defer func() { o.printTables(stdout, rows) }()
	emit := func(r result) error {
		if o.json {
			return json.NewEncoder(stdout).Encode(r)
		}
		rows = append(rows, r)
		fmt.Fprintf(progress, "scale:   %s\n", o.summary(r))
		return nil
	}
	for _, key := range o.keys {
		for _, s := range systems {
			if err := o.measureCluster(ctx, s, key, emit, progress); err != nil {
				return fmt.Errorf("%s, key %s: %w", s.name, key, err)
			}
		}
	}
	return nil
}

// buildSystems builds the selected node programs in tmp.
func (o options) buildSystems(ctx context.Context, tmp string, progress io.Writer) ([]system, error) {
	repo, err := checkout.Find(ctx, ".", nodeDir)
	if err != nil {
		return nil, err
	}
	releaseTree := filepath.Join(tmp, "source")
	if o.against != "" {
		if err := o.extractRelease(ctx, repo, releaseTree); err != nil {
			return nil, err
		}
	}

	sources := map[string]struct{ name, tree, pkg string }{
		"tree":       {"tree", string(repo), "scuttlebutt"},
		"release":    {o.against, releaseTree, "scuttlebutt"},
		"memberlist": {"memberlist", string(repo), "memberlist"},
	}
	var systems []system
	for _, kind := range o.systems {
		s := sources[kind]
		fmt.Fprintf(progress, "scale: building %s\n", s.name)
		program, err := checkout.Build(ctx, s.tree, nodeDir+"/"+s.pkg, tmp, kind)
		if err != nil {
			return nil, fmt.Errorf("building %s: %w", s.name, err)
		}
		systems = append(systems, system{name: s.name, program: program, hasData: kind != "memberlist"})
	}
	return systems, nil
}

func (o options) extractRelease(ctx context.Context, repo checkout.Repository, dir string) error {
	commit, err := repo.Resolve(ctx, o.against)
	if ctx.Err() != nil {
		return ctx.Err()
	}
	if err != nil {
		return cli.Usagef("-against: the history has no commit %q%s", o.against, repo.ShallowHint(ctx))
	}
	return repo.Extract(ctx, commit, nodeDir, dir)
}

// measureCluster takes a new cluster through the phases, and emits each result.
func (o options) measureCluster(ctx context.Context, s system, key string, emit func(result) error, progress io.Writer) error {
	return inNetwork(func(isolated bool) error {
		f := newFleet(s, o.nodes, key == "on", o.tags)
		defer f.close()

		for _, p := range o.plan(f) {
			fmt.Fprintf(progress, "scale: %d processes, %s, key %s: %s\n", o.nodes, s.name, key, p.name)
			r := result{Case: "processes", Phase: p.name, System: s.name, Nodes: o.nodes, Key: key == "on", Tags: o.tags, Isolated: isolated}
			measure := o.measure
			if p.load != nil {
				measure = o.measureUnderLoad
			} else if p.awaitsCollection {
				measure = o.measureUntilCollected
			}
			if err := measure(ctx, f, p, &r); err != nil {
				return fmt.Errorf("%s: %w", p.name, err)
			}
			if p.name == "idle" {
				f.idleWindow = f.lastWindow
			}

			if !r.Settled {
				return emit(r) // later phases would only measure the same overload
			}
			if o.selected(p.name) {
				if err := emit(r); err != nil {
					return err
				}
			}
		}
		return nil
	})
}
