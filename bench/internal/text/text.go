// Package text implements the text subcommand, which replays editing traces through a model.Text.
package text

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"io"
	"path/filepath"
	"time"
	"unicode/utf8"

	"github.com/insecure-scuttlebutt/scuttlebutt/bench/internal/cli"
	"github.com/insecure-scuttlebutt/scuttlebutt/bench/internal/cluster"
	"github.com/insecure-scuttlebutt/scuttlebutt/bench/internal/report"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/transport/swim"
	"github.com/insecure-scuttlebutt/scuttlebutt/model"
)

const help = `text replays an editing trace on one node, and measures the bytes that a second node
receives when it joins.

usage: bench text -trace file [-trace file ...]

A trace is a file from the directory sequential_traces of github.com/josephg/editing-traces,
with or without gzip compression. The second node joins once the first has collected its
tombstones. The run fails unless both nodes end with the trace's final text.

`

const (
	// textName is the name of the text in its space.
	textName = "t"
	// reportInterval is shorter than the default, so that tombstones are collected soon.
	reportInterval = 200 * time.Millisecond
	// timeout limits the waits for collection and for the second node.
	timeout = 2 * time.Minute
)

// Run runs the text subcommand.
func Run(ctx context.Context, args []string, stdout, stderr io.Writer) error {
	var paths []string
	fs := flag.NewFlagSet("text", flag.ContinueOnError)
	fs.Func("trace", "replay the trace in this `file` (required; may be repeated)", func(path string) error {
		paths = append(paths, path)
		return nil
	})
	if err := cli.Parse(fs, args, help, stdout); err != nil {
		return err
	}
	if len(paths) == 0 {
		return cli.Usagef("text: -trace is required (see bench text -h)")
	}
	traces := make([]*trace, len(paths))
	for i, path := range paths {
		var err error
		if traces[i], err = readTrace(path); err != nil {
			return cli.Usagef("text: -trace: %w", err)
		}
	}
	table := report.Table{
		Title:  "Bytes that a joining node receives",
		Header: []string{"trace", "edits", "final characters", "retained keys and values (bytes)", "received (bytes)", "received bytes/character"},
	}
	for i, t := range traces {
		name, chars := filepath.Base(paths[i]), utf8.RuneCountInString(t.want)
		fmt.Fprintf(stderr, "text: replaying %s\n", name)
		r, err := measure(ctx, t)
		if err != nil {
			return fmt.Errorf("text: %s: %w", paths[i], err)
		}
		perChar := "–"
		if chars > 0 {
			perChar = report.Fixed(r.received/float64(chars), 1)
		}
		table.Add(name, report.Fixed(len(t.edits), 0), report.Fixed(chars, 0), report.Fixed(r.state, 0), report.Fixed(r.received, 0), perChar)
	}
	table.Print(stdout)
	return nil
}

// A result holds sizes in bytes.
type result struct {
	state    float64 // of the keys and values that the writer retains
	received float64 // by the joining node, over TCP and UDP
}

func measure(ctx context.Context, t *trace) (r result, err error) {
	writer, err := start(ctx, "writer")
	if err != nil {
		return r, err
	}
	defer func() { err = errors.Join(err, writer.Close()) }()
	for i, e := range t.edits {
		if err := writer.text.Replace(ctx, textName, e.at, e.removed, e.added); err != nil {
			return r, fmt.Errorf("edit %d: %w", i+1, err)
		}
	}
	if writer.text.Get(textName) != t.want {
		return r, errors.New("the edits do not produce the trace's endContent")
	}
	if err := cluster.Await(ctx, timeout, func() bool { return writer.Status().Oldest.IsZero() }); err != nil {
		return r, fmt.Errorf("waiting for tombstones to be collected: %w", err)
	}
	r.state = float64(writer.Status().Spaces[0].Bytes)

	joiner, err := start(ctx, "joiner", writer.transport.Addr())
	if err != nil {
		return r, err
	}
	defer func() { err = errors.Join(err, joiner.Close()) }()
	if err := cluster.Await(ctx, timeout, func() bool { return joiner.text.Get(textName) == t.want }); err != nil {
		return r, fmt.Errorf("waiting for the joining node's text: %w", err)
	}
	c := joiner.transport.Counters()
	r.received = float64(c["tcp_bytes_in"] + c["udp_bytes_in"])
	return r, nil
}

type node struct {
	*gossip.Node
	transport *swim.Transport
	text      model.Text
}

// start returns a node that has caught up. The caller must close it.
func start(ctx context.Context, name string, join ...string) (n *node, err error) {
	n = new(node)
	n.transport, err = swim.Start(ctx, swim.Config{Name: name, Cluster: cluster.Name, Bind: "127.0.0.1:0", Join: join})
	if err != nil {
		return nil, err
	}
	n.Node, err = gossip.Start(ctx, gossip.Config{Name: name, Cluster: cluster.Name, Transport: n.transport, ReportInterval: reportInterval})
	if err != nil {
		return nil, errors.Join(err, n.transport.Close(ctx))
	}
	if err = n.Attach("texts", &n.text); err == nil {
		err = n.Synced(ctx)
	}
	if err != nil {
		return nil, errors.Join(err, n.Close())
	}
	return n, nil
}
