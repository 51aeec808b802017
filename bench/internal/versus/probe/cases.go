package probe

import (
	"errors"
	"fmt"
	"reflect"
	"runtime"
	"runtime/debug"
	"slices"
	"sync"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip"
	"github.com/insecure-scuttlebutt/scuttlebutt/model"
)

// space is the name under which every table is attached.
const space = "bench"

func nodeName(i int) string { return fmt.Sprintf("n%02d", i) }

func config(i int, join ...string) gossip.Config {
	return gossip.Config{Name: nodeName(i), Bind: "127.0.0.1:0", Join: join}
}

// start starts a node and attaches t.
func start(cfg gossip.Config, t table) (*gossip.Node, error) {
	node, err := gossip.Start(ctx, cfg)
	if err != nil {
		return nil, err
	}
	return node, node.Attach(space, t.handle)
}

// startFilled starts a node with a map that holds the keys.
func startFilled(cfg gossip.Config, keys keyList) (*gossip.Node, error) {
	t := newMap()
	node, err := start(cfg, t)
	if err != nil {
		return nil, err
	}
	return node, t.fill(keys)
}

// catchup measures a new node that joins another and fetches all keys.
func catchup(s *session) error {
	keys, t := newKeys(0, s.n), newMap()
	first, err := startFilled(config(0), keys)
	if err != nil {
		return err
	}
	cfg := config(1, first.Status().Addr)
	err = s.measure("catchup", s.n, func() error {
		if _, err := start(cfg, t); err != nil {
			return err
		}
		return await("all keys", func() bool { return t.len() >= s.n })
	})
	if err != nil {
		return err
	}
	return t.check(keys)
}

const (
	liveNodes     = 8
	liveRate      = 4000 // total writes per second
	maxLiveWrites = 1000 // per node; also its number of keys
)

// live measures a cluster in which every node overwrites its keys at a steady rate.
func live(s *session) error {
	var nodes []*gossip.Node
	var tables []table
	var keys []keyList
	var join []string
	writes := min(maxLiveWrites, max(1, s.n/liveNodes))
	for i := range liveNodes {
		t := newMap()
		node, err := start(config(i, join...), t)
		if err != nil {
			return err
		}
		nodes = append(nodes, node)
		tables = append(tables, t)
		keys = append(keys, newKeys(i, writes))
		join = append(join, node.Status().Addr)
	}
	err := await("links between all nodes", func() bool {
		return !slices.ContainsFunc(nodes, func(n *gossip.Node) bool { return n.Status().Links < liveNodes-1 })
	})
	if err != nil {
		return err
	}
	// arrived reports whether every node has value first+i for each key i, starting at i = from.
	arrived := func(first, from int) bool {
		for _, t := range tables {
			for _, k := range keys {
				for i := from; i < writes; i++ {
					if !t.holds(k.at(i), first+i) {
						return false
					}
				}
			}
		}
		return true
	}
	pass := func(first int, rate float64) error {
		err := pace(writes, rate, func(node, i int) error { return tables[node].put(keys[node].at(i), first+i) })
		if err != nil {
			return err
		}
		return await("the last writes", func() bool { return arrived(first, writes-1) })
	}
	if err := pass(0, 2*liveRate); err != nil { // warm up, and create the keys
		return err
	}
	if err := s.measure("live", liveNodes*writes, func() error { return pass(writes, liveRate) }); err != nil {
		return err
	}
	delete(s.results["live"], Elapsed) // the rate determines it
	return await("all writes", func() bool { return arrived(writes, 0) })
}

// pace calls put count times for each node, at the given total rate. The nodes take turns.
func pace(count int, rate float64, put func(node, i int) error) error {
	var writers sync.WaitGroup
	errs, began := make([]error, liveNodes), time.Now()
	for node := range liveNodes {
		writers.Go(func() {
			for i := 0; i < count && errs[node] == nil; i++ {
				due := time.Duration(float64(i*liveNodes+node) / rate * float64(time.Second))
				time.Sleep(due - time.Since(began))
				errs[node] = put(node, i)
			}
		})
	}
	writers.Wait()
	return errors.Join(errs...)
}

func hot(s *session) error       { return overwriteHot(s, "hot", newMap()) }
func hotStruct(s *session) error { return overwriteHot(s, "struct", newStructMap()) }

// overwriteHot measures overwrites of so few keys that they stay in the processor's cache.
func overwriteHot(s *session, name string, t table) error {
	if _, err := start(config(0), t); err != nil {
		return err
	}
	keys := newKeys(0, min(1000, s.n))
	ballast := make([]byte, 64<<20) // gives a realistic interval between garbage collections
	defer runtime.KeepAlive(ballast)
	passes := 2 * s.n / keys.len()
	write := func() error {
		for pass := passes - 1; pass >= 0; pass-- {
			for i := range keys.len() {
				if err := t.put(keys.at(i), pass+i); err != nil {
					return err
				}
			}
		}
		return nil
	}
	if err := write(); err != nil { // warm up, so that the heap has its final size
		return err
	}
	if err := s.measure(name, passes*keys.len(), write); err != nil {
		return err
	}
	return t.check(keys)
}

// editSize is the number of keys in each edit.
const editSize = 1000

// edit measures filling a map with Map.Edit.
func edit(s *session) error {
	m, keys := new(model.Map[string]), newKeys(0, s.n)
	method := reflect.ValueOf(m).MethodByName("Edit")
	if !method.IsValid() {
		return errUnsupported
	}
	t := mapTable(m)
	if _, err := start(config(0), t); err != nil {
		return err
	}
	next := 0
	body := reflect.MakeFunc(method.Type().In(1), func(args []reflect.Value) []reflect.Value {
		e := args[0].Interface().(interface{ Set(key, value string) error })
		var err error
		for i := next; i < min(next+editSize, s.n) && err == nil; i++ {
			err = e.Set(keys.at(i), value(i))
		}
		return []reflect.Value{reflect.ValueOf(&err).Elem()}
	})
	err := s.measure("edit", s.n, func() error {
		for ; next < s.n; next += editSize {
			if err, _ := method.Call([]reflect.Value{reflect.ValueOf(ctx), body})[0].Interface().(error); err != nil {
				return err
			}
		}
		return nil
	})
	if err != nil {
		return err
	}
	return t.check(keys)
}

// maxLogged limits the writes of startFromLogs, so that the store does not replace its logs with a
// snapshot.
const maxLogged = 250_000

// startFromLogs measures gossip.Start with a store that has one log record for each key.
func startFromLogs(s *session) error {
	cfg := config(0)
	fields := reflect.ValueOf(&cfg).Elem()
	if !fields.FieldByName("Dir").IsValid() || !fields.FieldByName("Sync").IsValid() {
		return errUnsupported
	}
	const syncNever = 2 // gossip.SyncNever
	fields.FieldByName("Dir").SetString(s.dir)
	fields.FieldByName("Sync").Set(reflect.ValueOf(syncNever).Convert(fields.FieldByName("Sync").Type()))

	keys := newKeys(0, min(s.n, maxLogged))
	node, err := startFilled(cfg, keys)
	if err != nil {
		return err
	}
	if err := node.Close(); err != nil {
		return err
	}
	debug.FreeOSMemory() // a new process would have to get its memory from the operating system
	err = s.measure("start", keys.len(), func() (err error) {
		node, err = gossip.Start(ctx, cfg)
		return err
	})
	if err != nil {
		return err
	}
	t := newMap()
	if err := node.Attach(space, t.handle); err != nil {
		return err
	}
	return errors.Join(t.check(keys), node.Close())
}

// attach measures attaching a map to a space that the node already holds.
func attach(s *session) error {
	keys, t := newKeys(0, s.n), newMap()
	node, err := startFilled(config(0), keys)
	if err != nil {
		return err
	}
	if err := node.Detach(space); err != nil {
		return err
	}
	if err := s.measure("attach", s.n, func() error { return node.Attach(space, t.handle) }); err != nil {
		return err
	}
	return t.check(keys)
}

// keyedCase returns the case that measures inserts, memory, reads, and overwrites of one data type.
func keyedCase(name string, newTable func() table) Case {
	insert := name + "/insert"
	memory := name + "/memory"
	read := name + "/read"
	overwrite := name + "/overwrite"
	return Case{name, []string{insert, overwrite, read, memory}, func(s *session) error {
		t, keys := newTable(), newKeys(0, s.n)
		if _, err := start(config(0), t); err != nil {
			return err
		}
		before := liveHeap()
		if err := s.measure(insert, s.n, func() error { return t.fill(keys) }); err != nil {
			return err
		}
		s.results[memory] = Result{Heap: (liveHeap()-before)/float64(s.n) - float64(t.payload)}
		if err := t.check(keys); err != nil {
			return err
		}
		picks := keys.pick(min(2*s.n, 400_000))
		err := s.measure(read, picks.len(), func() error {
			for i := range picks.len() {
				if !t.has(picks.at(i)) {
					return fmt.Errorf("key %s is missing", picks.at(i))
				}
			}
			return nil
		})
		if err != nil {
			return err
		}
		picks = keys.pick(min(s.n, 100_000))
		if err := s.measure(overwrite, picks.len(), func() error { return t.fill(picks) }); err != nil {
			return err
		}
		if last := picks.len() - 1; t.len() != s.n || !t.holds(picks.at(last), last) {
			return fmt.Errorf("%s: got %d keys, want %d and the last value written", overwrite, t.len(), s.n)
		}
		return nil
	}}
}
