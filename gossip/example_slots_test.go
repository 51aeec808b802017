package gossip_test

import (
	"context"
	"errors"
	"fmt"
	"log"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/transport"
	"github.com/insecure-scuttlebutt/scuttlebutt/model"
)

// peaks is the replicated state: the highest load seen for each service.
type peaks map[string]int

// mergePeaks is the state's merge function. Neither the order of the states nor a repeated state
// changes its result.
func mergePeaks(states ...peaks) peaks {
	merged := peaks{}
	for _, state := range states {
		for service, load := range state {
			if old, ok := merged[service]; !ok || load > old {
				merged[service] = load
			}
		}
	}
	return merged
}

// includes reports whether merging other into p would change nothing.
func (p peaks) includes(other peaks) bool {
	for service, load := range other {
		if old, ok := p[service]; !ok || load > old {
			return false
		}
	}
	return true
}

// A peakTable splits the state into one slot per node: a register that has the node's name, and that
// only that node sets.
type peakTable struct {
	node  *gossip.Node
	name  string
	slots model.Register[peaks]
}

func openPeakTable(node *gossip.Node) (*peakTable, error) {
	t := &peakTable{node: node, name: node.Status().Self.Node}
	return t, node.Attach("peaks", &t.slots)
}

// record merges a change into this node's slot. The slot has siblings if the node wrote to it after
// a restart, before its earlier value had arrived.
func (t *peakTable) record(ctx context.Context, change peaks) error {
	return t.slots.Update(ctx, t.name, func(own []peaks) peaks {
		return mergePeaks(append(own, change)...)
	})
}

// read returns the whole state, by merging all slots.
func (t *peakTable) read() peaks {
	var states []peaks
	for _, siblings := range t.slots.All() {
		for _, s := range siblings {
			states = append(states, s.Value)
		}
	}
	return mergePeaks(states...)
}

// freeDeparted frees the slots of the nodes that have left, or that failed so long ago that they are
// no longer listed. Every node should call it periodically. Owners assigns each slot to one node,
// which spreads the data, but nothing is lost if nodes disagree about the members.
func (t *peakTable) freeDeparted(ctx context.Context) error {
	isMember := map[string]bool{}
	for _, m := range t.node.Members() {
		isMember[m.Name] = m.State != transport.Left
	}
	var errs []error
	for slot, siblings := range t.slots.All() {
		if owners := t.node.Owners(slot, 1); !isMember[slot] && len(owners) == 1 && owners[0].Self {
			errs = append(errs, t.adopt(ctx, slot, siblings))
		}
	}
	return errors.Join(errs...)
}

// adopt copies another node's slot into this node's slot, and then deletes it. The delete removes
// only values that were copied: DeleteIf refuses if more have arrived in the meantime, and a value
// that arrives later survives as a concurrent write. The next call to freeDeparted adopts those.
func (t *peakTable) adopt(ctx context.Context, slot string, siblings []model.Sibling[peaks]) error {
	var copied peaks
	for _, s := range siblings {
		copied = mergePeaks(copied, s.Value)
	}
	if err := t.record(ctx, copied); err != nil {
		return err
	}
	err := t.slots.DeleteIf(ctx, slot, func(current []peaks) error {
		if !copied.includes(mergePeaks(current...)) {
			return model.ErrChanged
		}
		return nil
	})
	if errors.Is(err, model.ErrChanged) {
		return nil
	}
	return err
}

// This example replicates a large state that has a merge function. In a single register, each
// write would send the whole state. With one slot per node, a write sends only that node's part, and
// readers merge the slots. When a node departs, another node takes over its part and frees its slot.
func Example_slots() {
	ctx := context.Background()
	check := func(err error) {
		if err != nil {
			log.Fatal(err)
		}
	}
	start := func(name string, seeds ...string) *peakTable {
		node, err := gossip.Start(ctx, gossip.Config{Name: name, Bind: "127.0.0.1:0", Join: seeds})
		check(err)
		table, err := openPeakTable(node)
		check(err)
		return table
	}
	a := start("a")
	defer a.node.Close()
	b := start("b", a.node.Status().Addr)
	defer b.node.Close()

	check(a.record(ctx, peaks{"web": 70, "db": 20}))
	check(b.record(ctx, peaks{"db": 90, "mail": 10}))
	check(a.node.Await(ctx, b.node.Token()))
	fmt.Println(a.read(), "slots:", a.slots.Len())

	check(b.node.Leave(ctx))
	for e := range a.node.MemberEvents(ctx) {
		if e.State == transport.Left {
			break // a real program would call freeDeparted from a ticker
		}
	}
	check(a.freeDeparted(ctx))
	fmt.Println(a.read(), "slots:", a.slots.Len())
	// Output:
	// map[db:90 mail:10 web:70] slots: 2
	// map[db:90 mail:10 web:70] slots: 1
}
