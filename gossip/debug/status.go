package debug

import (
	"encoding/hex"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip"
)

// Member describes one cluster member in the response to GET /members.
type Member struct {
	// Name is the member's node name.
	Name string `json:"name"`
	// Addr is the member's gossip address, as host:port.
	Addr string `json:"addr"`
	// Zone is the member's zone, or empty if it has none.
	Zone string `json:"zone,omitempty"`
	// State is "alive", "suspect", "failed", or "left".
	State string `json:"state"`
	// Self reports whether the member is the node that served the request.
	Self bool `json:"self"`
}

// MemberDetails is a whole element of the response to GET /members. Its additional fields are not part of
// [Member], because programs compare values of that type.
type MemberDetails struct {
	Member
	// Release is the member's release of the library, or empty if it is unknown.
	Release string `json:"release,omitempty"`
}

func members(n *gossip.Node) []MemberDetails {
	list := []MemberDetails{}
	for _, m := range n.Members() {
		member := Member{Name: m.Name, Addr: m.Addr, Zone: m.Zone, State: m.State.String(), Self: m.Self}
		list = append(list, MemberDetails{Member: member, Release: m.Release})
	}
	return list
}

// Status is the response to GET /status. It summarizes the node's [gossip.Status].
type Status struct {
	// Name is the node's name.
	Name string `json:"name"`
	// Epoch identifies the node's current incarnation. Name and Epoch form its replica ID.
	Epoch uint64 `json:"epoch"`
	// Zone is the node's zone, or empty if it has none.
	Zone string `json:"zone,omitempty"`
	// Clean reports whether the node's state exactly reflects every update that Vector covers.
	Clean bool `json:"clean"`
	// Debt lists the nodes whose deletes or writes the node may have missed. See [gossip.Status].
	Debt []string `json:"debt,omitempty"`
	// Vector is the node's version vector. It maps each replica ID, as "node/epoch", to a version.
	Vector map[string]uint64 `json:"vector"`
	// Spaces describes each space that has a model attached, by name.
	Spaces map[string]Space `json:"spaces"`
	// Peers is the number of other members that are alive or suspect.
	Peers int `json:"peers"`

	// Syncing reports whether the node may still be missing updates that its peers had when it
	// started. See [gossip.Node.Synced].
	Syncing bool `json:"syncing,omitempty"`
	// Lag is how far the node is behind its live peers, or nil if it is not known to lack anything.
	Lag *Lag `json:"lag,omitempty"`
	// LaggingPeers holds, by name, the live members that are at least five seconds behind the node.
	LaggingPeers map[string]Lag `json:"lagging_peers,omitempty"`
	// Unreachable lists the running members that the node reaches only through other nodes.
	Unreachable []string `json:"unreachable,omitempty"`
	// FailedSeeds says why each seed failed. It is set only while the node has found no other
	// member.
	FailedSeeds []string `json:"failed_seeds,omitempty"`
	// Problems lists what keeps the node from working with the rest of its cluster. See
	// [gossip.Status].
	Problems []Problem `json:"problems,omitempty"`
	// FailedReloads names each source of configuration whose latest reload failed, with the cause.
	// See [gossip.Config.Reload].
	FailedReloads []string `json:"failed_reloads,omitempty"`

	// Collection describes the progress of tombstone collection.
	Collection Collection `json:"collection"`
	// Store describes the on-disk state. It is nil unless Config.Dir is set.
	Store *Store `json:"store,omitempty"`
}

// Problem describes a lasting fault with a node's seeds, links, or address.
type Problem struct {
	// Kind classifies the problem. See gossip/docs/monitoring.md.
	Kind string `json:"kind"`
	// Addr is the host:port that the problem is about, or the seed if it did not resolve.
	Addr string `json:"addr"`
	// Text describes the problem, including the address and the cause.
	Text string `json:"text"`
}

// Lag describes how far a node is behind. See [gossip.Status].
type Lag struct {
	// Versions is the number of versions that the node lacks, including overwritten ones.
	Versions uint64 `json:"versions"`
	// Seconds estimates how long other nodes have had the oldest of them.
	Seconds float64 `json:"seconds"`
}

func lag(l gossip.Lag) Lag {
	return Lag{Versions: l.Versions, Seconds: l.Time.Round(time.Millisecond).Seconds()}
}

// Store describes a node's on-disk state.
type Store struct {
	// Dir is the data directory.
	Dir string `json:"dir"`
	// Error is the disk failure that makes the node reject writes, or empty if there is none.
	Error string `json:"error,omitempty"`
}

// Collection describes the garbage collection of tombstones and expired updates. Times are in
// RFC 3339 format. See gossip/design/tombstone-gc.md.
type Collection struct {
	// Oldest is the time of the oldest update that awaits collection, or empty if there is none.
	Oldest string `json:"oldest,omitempty"`
	// Stable is the time before which all members are known to have every update. It is empty if that
	// time is unknown or nothing awaits collection.
	Stable string `json:"stable,omitempty"`
	// Waiting lists the human-readable reasons why tombstones have not been collected yet.
	Waiting []string `json:"waiting"`
	// WaitingFor lists the names of the nodes that collection is waiting for, in sorted order.
	WaitingFor []string `json:"waiting_for"`
	// Reserve describes the tombstones that the node keeps for the nodes that are away. It is nil
	// if there are no such tombstones or nodes.
	Reserve *Reserve `json:"reserve,omitempty"`
	// Collected is the number of tombstones and expired updates that the node has dropped.
	Collected uint64 `json:"collected"`
	// Resets is the number of times that the node, by comparing its state with its peers, removed
	// updates that had been deleted elsewhere.
	Resets uint64 `json:"resets"`
	// Repairs is the number of resyncs that the node began in order to compare its state with a
	// peer's. See gossip/design/tombstone-gc.md.
	Repairs uint64 `json:"repairs"`
	// Retired is the number of node names that have a retired incarnation, because the node left, was
	// lost, or started a new incarnation.
	Retired int `json:"retired"`
}

// Reserve describes the tombstones that a node keeps for the nodes that are away. See
// [gossip.Reserve].
type Reserve struct {
	// Tombstones is the number of tombstones in the reserve.
	Tombstones int `json:"tombstones"`
	// Bytes is the approximate memory that they take.
	Bytes int64 `json:"bytes"`
	// MaxBytes is the limit on Bytes.
	MaxBytes int64 `json:"max_bytes"`
	// Nodes lists the nodes that are away and not retired, in sorted order.
	Nodes []string `json:"nodes"`
	// Forgotten is the number of tombstones that were dropped although an absent node may need them.
	Forgotten uint64 `json:"forgotten"`
}

// Space describes the data that a node holds in one space.
type Space struct {
	// Keys is the number of retained updates, not counting tombstones and expired updates. For a map,
	// this is the number of keys.
	Keys int `json:"keys"`
	// Bytes is the total size of keys and values, including those that await collection.
	Bytes int64 `json:"bytes"`
	// MaxKeys is the node's limit on keys in the space. Zero means no limit.
	MaxKeys int `json:"max_keys,omitempty"`
	// MaxBytes is the node's limit on the size of keys and values in the space. Zero means no limit.
	MaxBytes int64 `json:"max_bytes,omitempty"`
	// Refused is the number of local writes rejected because of MaxKeys or MaxBytes.
	Refused uint64 `json:"refused,omitempty"`
	// Tombstones is the number of tombstones that await collection or are in the reserve.
	Tombstones int `json:"tombstones"`
	// Expired is the number of expired updates that await collection.
	Expired int `json:"expired"`
	// Conflict names a node that has attached a different type of model to the space, as in
	// "counter at bob". It is empty if no conflict is known.
	Conflict string `json:"conflict,omitempty"`
	// Hash is the state hash in hexadecimal. It is equal on nodes that hold the same data. It
	// ignores keys with a TTL, so nodes with equal hashes can still differ in those.
	Hash string `json:"hash"`
}

func status(n *gossip.Node) Status {
	s := n.Status()
	out := Status{
		Name:   s.Self.Node,
		Epoch:  s.Self.Epoch,
		Zone:   s.Zone,
		Clean:  s.Clean,
		Debt:   s.Debt,
		Vector: make(map[string]uint64, s.Vector.Len()),
		Spaces: make(map[string]Space),
		Peers:  s.Peers,

		Syncing:      !s.Synced,
		LaggingPeers: make(map[string]Lag),
		Unreachable:  s.Unreachable,
		Collection: Collection{
			Oldest: rfc3339(s.Oldest), Stable: rfc3339(s.Stable),
			Waiting: append([]string{}, s.Waiting...), WaitingFor: append([]string{}, s.WaitingFor...),
			Collected: s.Stats.Collected, Resets: s.Stats.Resets, Repairs: s.Stats.Repairs, Retired: s.Retired,
		},
	}
	if r := s.Reserve; r.Tombstones > 0 || len(r.Nodes) > 0 {
		out.Collection.Reserve = &Reserve{
			Tombstones: r.Tombstones, Bytes: r.Bytes, MaxBytes: r.MaxBytes, Nodes: append([]string{}, r.Nodes...), Forgotten: s.Stats.Forgotten,
		}
	}
	if s.Store.Dir != "" {
		out.Store = &Store{Dir: s.Store.Dir, Error: s.Store.Failure}
	}
	if s.Lag.Versions > 0 {
		out.Lag = new(lag(s.Lag))
	}
	for _, p := range s.LaggingPeers {
		out.LaggingPeers[p.Name] = lag(p.Lag)
	}
	for _, seed := range s.FailedSeeds {
		out.FailedSeeds = append(out.FailedSeeds, seed.String())
	}
	for _, p := range s.Problems {
		out.Problems = append(out.Problems, Problem{Kind: string(p.Kind), Addr: p.Addr, Text: p.Text})
	}
	for _, f := range s.FailedReloads {
		out.FailedReloads = append(out.FailedReloads, f.String())
	}
	for r, v := range s.Vector.All() {
		out.Vector[r.String()] = uint64(v)
	}
	for _, sp := range s.Spaces {
		if !sp.Attached { // the node only relays this space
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

// rfc3339 formats t in UTC with milliseconds. It returns "" for the zero time.
func rfc3339(t time.Time) string {
	if t.IsZero() {
		return ""
	}
	return t.UTC().Format("2006-01-02T15:04:05.000Z")
}
