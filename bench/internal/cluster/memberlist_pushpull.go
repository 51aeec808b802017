package cluster

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"maps"
	"runtime"
	"sync/atomic"
)

// ErrStateTooLarge is returned by [PushPull] for a map that memberlist would reject.
var ErrStateTooLarge = errors.New("the state exceeds memberlist's limit")

// A PushPullCost is the cost of one state exchange, for both nodes together.
type PushPullCost struct {
	Bytes      uint64
	CPUSeconds float64
}

// wholeCodec is a [RawCodec] whose maps are never sent in parts.
type wholeCodec struct {
	RawCodec
	merged atomic.Int32 // the number of maps that it has decoded
}

func (c *wholeCodec) DecodeAll(b []byte, each func(string, Entry)) error {
	defer c.merged.Add(1)
	return c.RawCodec.DecodeAll(b, each)
}

// PushPull measures one state exchange between two memberlist nodes that have these maps. It checks
// that both end up with the current one.
func PushPull(ctx context.Context, stale, current map[string]Entry) (cost PushPullCost, err error) {
	if max(rawSizeOf(stale), rawSizeOf(current)) > maxMemberlistState {
		return cost, ErrStateTooLarge
	}

	var nodes Nodes
	defer func() { err = errors.Join(err, nodes.Close()) }()
	enc := new(wholeCodec)
	for i, table := range []map[string]Entry{stale, current} {
		c := tunedConfig()
		c.PushPullInterval = 0 // only the measured exchange runs
		opened, err := openMemberlistWith(fmt.Sprint("n", i), nil, Variant{}, c, enc, direct)
		if err != nil {
			return cost, err
		}
		nodes = append(nodes, opened)

		n := opened.(*memberlistNode)
		n.table = maps.Clone(table)
		n.active.Store(true)
	}

	// A join is a push/pull. It can return before the other node has merged.
	runtime.GC()
	cpu := CPUSeconds()
	if _, err := nodes[0].(*memberlistNode).list.Join([]string{nodes[1].Addr()}); err != nil {
		return cost, err
	}
	merges := int32(min(len(stale), 1) + min(len(current), 1)) // an empty map is not sent
	if err := Await(ctx, JoinTimeout, func() bool { return enc.merged.Load() == merges }); err != nil {
		return cost, fmt.Errorf("merging the states: %w", err)
	}
	cost = PushPullCost{Bytes: nodes.Traffic().Wire, CPUSeconds: CPUSeconds() - cpu}

	return cost, errors.Join(verifyTable(nodes[0], current), verifyTable(nodes[1], current))
}

// rawSizeOf returns the size of a map as encoded by [RawCodec].
func rawSizeOf(table map[string]Entry) (size int) {
	for key, e := range table {
		size += rawHeaderSize + len(key) + len(e.Value)
	}
	return size
}

func verifyTable(n Node, want map[string]Entry) error {
	if n.Len() != len(want) {
		return fmt.Errorf("a node has %d keys, want %d", n.Len(), len(want))
	}
	for key, e := range want {
		if got, ok := n.Get(key); !ok || !bytes.Equal(got, e.Value) {
			return fmt.Errorf("a node has the wrong value for key %s", key)
		}
	}
	return nil
}
