package reads

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/bench/internal/cluster"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip"
	"github.com/insecure-scuttlebutt/scuttlebutt/model"
)

const (
	keysPerPrefix = 10
	ttl           = 24 * time.Hour // no value expires during a run
)

// A dataset holds the keys of the benchmark. Each has 20 bytes.
type dataset struct {
	plain, expiring, absent []string
	prefixes                []string // each matches keysPerPrefix of the plain keys
	value                   string
}

func newDataset(keys int) *dataset {
	d := &dataset{value: strings.Repeat("v", cluster.ValueSize)}
	for group := range keys / keysPerPrefix {
		d.prefixes = append(d.prefixes, fmt.Sprintf("p/%016d/", group))
		for i := range keysPerPrefix {
			d.plain = append(d.plain, fmt.Sprintf("p/%016d/%d", group, i))
			d.expiring = append(d.expiring, fmt.Sprintf("t/%016d/%d", group, i))
			d.absent = append(d.absent, fmt.Sprintf("a/%016d/%d", group, i))
		}
	}
	return d
}

// A store is one of the maps that are compared. Its reads return the number of values that they found.
type store interface {
	get(key string) int
	prefix(prefix string) int
	set(ctx context.Context, key, value string, expires bool) error
}

// The positions of the stores in a fixture.
const (
	replicatedIndex = iota
	syncIndex
	lockedIndex
	storeCount
)

func count(value string, ok bool) int {
	if ok && value != "" {
		return 1
	}
	return 0
}

type replicatedStore struct{ m model.Map[string] }

func (s *replicatedStore) get(key string) int { return count(s.m.Get(key)) }

func (s *replicatedStore) prefix(prefix string) (found int) {
	for _, value := range s.m.Prefix(prefix) {
		found += count(value, true)
	}
	return found
}

func (s *replicatedStore) set(ctx context.Context, key, value string, expires bool) error {
	if expires {
		return s.m.SetTTL(ctx, key, value, ttl)
	}
	return s.m.Set(ctx, key, value)
}

// sortedKeys gives the Go maps an order. It costs their writes nothing, because the set of keys never changes.
type sortedKeys []string

func (keys sortedKeys) withPrefix(prefix string) []string {
	first, _ := slices.BinarySearch(keys, prefix)
	end := first
	for end < len(keys) && strings.HasPrefix(keys[end], prefix) {
		end++
	}
	return keys[first:end]
}

// syncStore ignores TTLs, as does lockedStore.
type syncStore struct {
	m    sync.Map
	keys sortedKeys
}

func (s *syncStore) get(key string) int {
	v, _ := s.m.Load(key)
	value, ok := v.(string)
	return count(value, ok)
}

func (s *syncStore) prefix(prefix string) (found int) {
	for _, key := range s.keys.withPrefix(prefix) {
		found += s.get(key)
	}
	return found
}

func (s *syncStore) set(_ context.Context, key, value string, _ bool) error {
	s.m.Store(strings.Clone(key), value) // with the reader's own string, comparing keys would be free
	return nil
}

type lockedStore struct {
	mu   sync.RWMutex
	m    map[string]string
	keys sortedKeys
}

func (s *lockedStore) get(key string) int {
	s.mu.RLock()
	value, ok := s.m[key]
	s.mu.RUnlock()
	return count(value, ok)
}

func (s *lockedStore) prefix(prefix string) (found int) {
	s.mu.RLock()
	defer s.mu.RUnlock()
	for _, key := range s.keys.withPrefix(prefix) {
		value, ok := s.m[key]
		found += count(value, ok)
	}
	return found
}

func (s *lockedStore) set(_ context.Context, key, value string, _ bool) error {
	key = strings.Clone(key) // see syncStore.set
	s.mu.Lock()
	defer s.mu.Unlock()
	s.m[key] = value
	return nil
}

// A fixture holds filled stores.
type fixture struct {
	data   *dataset
	stores [storeCount]store
	remote store // the same Map on a second node, or nil
	nodes  []*gossip.Node
}

// newFixture fills the stores. The caller must close the fixture even if there is an error.
func newFixture(ctx context.Context, data *dataset, hasRemote bool) (*fixture, error) {
	f := &fixture{data: data}
	local, err := f.startNode(ctx)
	if err != nil {
		return f, err
	}
	f.stores[replicatedIndex] = local
	f.stores[syncIndex] = &syncStore{keys: data.plain}
	f.stores[lockedIndex] = &lockedStore{m: map[string]string{}, keys: data.plain}
	for _, s := range f.stores {
		for i := range data.plain {
			plainErr := s.set(ctx, data.plain[i], data.value, false)
			expiringErr := s.set(ctx, data.expiring[i], data.value, true)
			if err := errors.Join(plainErr, expiringErr); err != nil {
				return f, err
			}
		}
	}
	if hasRemote {
		f.remote, err = f.startNode(ctx)
	}
	return f, err
}

// startNode starts a node that joins the earlier ones, and returns its Map once that has their data.
func (f *fixture) startNode(ctx context.Context) (*replicatedStore, error) {
	cfg := gossip.Config{Name: fmt.Sprint("n", len(f.nodes)), Cluster: cluster.Name, Bind: "127.0.0.1:0", Logger: slog.New(slog.DiscardHandler)}
	for _, n := range f.nodes {
		cfg.Join = append(cfg.Join, n.Status().Addr)
	}
	node, err := gossip.Start(ctx, cfg)
	if err != nil {
		return nil, err
	}
	f.nodes = append(f.nodes, node)
	s := new(replicatedStore)
	if err := node.Attach("reads", &s.m); err != nil {
		return nil, err
	}
	return s, node.Synced(ctx)
}

// writerFor returns the writer that runs while the store with the given index is read, or nil. The Go maps have no
// remote writes, so they only share the processors with those of the Map.
func (f *fixture) writerFor(kind writerKind, index int) *writer {
	switch kind {
	case localWriter:
		return &writer{f.stores[index], f.data}
	case remoteWriter:
		return &writer{f.remote, f.data}
	default:
		return nil
	}
}

func (f *fixture) close() (err error) {
	for _, n := range f.nodes {
		err = errors.Join(err, cluster.Discard(n))
	}
	return err
}
