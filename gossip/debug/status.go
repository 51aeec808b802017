package debug

import (
	"encoding/hex"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip"
)

// Member is a member of the cluster, as GET /members has it.
type Member struct {
	Name  string `json:"name"`
	Addr  string `json:"addr"`
	State string `json:"state"`
	Self  bool   `json:"self"`
}

func members(n *gossip.Node) []Member {
	list := []Member{}
	for _, m := range n.Members() {
		list = append(list, Member{m.Name, m.Addr, m.State.String(), m.Self})
	}
	return list
}

// Status is what GET /status answers.
type Status struct {
	Name   string            `json:"name"`
	Epoch  uint64            `json:"epoch"`
	Clean  bool              `json:"clean"`
	Vector map[string]uint64 `json:"vector"` // "node/epoch": version
	Spaces map[string]Space  `json:"spaces"` // those that are attached
	Peers  int               `json:"peers"`

	Syncing     bool     `json:"syncing,omitempty"`      // it may lack what its peers had when it started
	FailedSeeds []string `json:"failed_seeds,omitempty"` // why it has found none of those in Config.Join

	Collection Collection `json:"collection"`
	Store      *Store     `json:"store,omitempty"` // with Config.Dir
}

// Store is about the state on disk.
type Store struct {
	Dir   string `json:"dir"`
	Error string `json:"error,omitempty"` // why writes are refused
}

// Collection is about what was deleted.
type Collection struct {
	Oldest     string   `json:"oldest,omitempty"` // since when the oldest tombstone waits
	Stable     string   `json:"stable,omitempty"` // all nodes know all that is older
	Waiting    []string `json:"waiting"`          // the reasons why tombstones are not collected yet
	WaitingFor []string `json:"waiting_for"`      // the nodes that collection waits for, sorted
	Collected  uint64   `json:"collected"`        // updates
	Resets     uint64   `json:"resets"`           // times that this node was brought up to date on that
	Repairs    uint64   `json:"repairs"`
	Retired    int      `json:"retired"` // names of which something is over
}

// Space is about the data of one model.
type Space struct {
	Keys       int    `json:"keys"`
	Bytes      int64  `json:"bytes"` // of keys and values, of deleted keys that are still held, too
	MaxKeys    int    `json:"max_keys,omitempty"`
	MaxBytes   int64  `json:"max_bytes,omitempty"`
	Refused    uint64 `json:"refused,omitempty"` // writes, because of these limits
	Tombstones int    `json:"tombstones"`
	Expired    int    `json:"expired"`            // values that have expired and are still held
	Conflict   string `json:"conflict,omitempty"` // another node takes the space for something else
	Hash       string `json:"hash"`               // in hex: equal on nodes that hold the same
}

func status(n *gossip.Node) Status {
	s := n.Status()
	out := Status{
		Name:   s.Self.Node,
		Epoch:  s.Self.Epoch,
		Clean:  s.Clean,
		Vector: make(map[string]uint64, s.Vector.Len()),
		Spaces: make(map[string]Space),
		Peers:  s.Peers,

		Syncing: !s.Synced,
		Collection: Collection{
			Oldest: rfc3339(s.Oldest), Stable: rfc3339(s.Stable),
			Waiting: append([]string{}, s.Waiting...), WaitingFor: append([]string{}, s.WaitingFor...),
			Collected: s.Stats.Collected, Resets: s.Stats.Resets, Repairs: s.Stats.Repairs, Retired: s.Retired,
		},
	}
	if s.Store.Dir != "" {
		out.Store = &Store{Dir: s.Store.Dir, Error: s.Store.Failure}
	}
	for _, seed := range s.FailedSeeds {
		out.FailedSeeds = append(out.FailedSeeds, seed.String())
	}
	for r, v := range s.Vector.All() {
		out.Vector[r.String()] = uint64(v)
	}
	for _, sp := range s.Spaces {
		if !sp.Attached { // relayed for others
			continue
		}
		hash := sp.Hash.Bytes()
		out.Spaces[sp.Space] = Space{
			Keys: sp.Keys(), Bytes: sp.Bytes, MaxKeys: sp.Limits.MaxKeys, MaxBytes: sp.Limits.MaxBytes, Refused: sp.Refused,
			Tombstones: sp.Tombstones, Expired: sp.Expired, Conflict: sp.Conflict, Hash: hex.EncodeToString(hash[:]),
		}
	}
	return out
}

// rfc3339 is a time as JSON has it here; "" for none.
func rfc3339(t time.Time) string {
	if t.IsZero() {
		return ""
	}
	return t.UTC().Format("2006-01-02T15:04:05.000Z")
}
