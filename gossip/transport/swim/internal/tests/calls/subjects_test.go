//go:build long || race

package calls

import (
	"bytes"
	"context"
	"fmt"
	"iter"
	"maps"
	"path/filepath"
	"slices"
	"strings"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/blob"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/group"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/sealed"
	"github.com/insecure-scuttlebutt/scuttlebutt/model"
)

// handles holds what the subjects open on a node.
type handles struct {
	m           model.Map[string]
	set         model.Set[string]
	register    model.Register[string]
	counter     model.Counter
	log         model.Log[string]
	list        model.List[string]
	text        model.Text
	presence    model.Presence[string]
	presenceMap model.PresenceMap[string]
	sealed      *sealed.Map[string]
	keyring     *sealed.Keyring
	blobs       *blob.Store
	ref         blob.Ref // of the blob that both nodes have
	host        *group.Host
	group       *group.Group
	backup      []byte // of group
}

// A subject is the data that some rows act on.
type subject struct {
	open func(n *node) // on both nodes
	fill func(n *node) // on a, if it is set

	// state describes what a program reads. It is nil if the rows change no data.
	state func(n *node) string

	// endsWithProcess is set if a restarted node no longer shows the state.
	endsWithProcess bool
}

var background = context.Background()

func describe[V any](all iter.Seq2[string, V]) string { return fmt.Sprint(maps.Collect(all)) }

var mapSubject = subject{
	open:  func(n *node) { n.must(n.Attach("map", &n.m)) },
	fill:  func(n *node) { n.must(n.m.Set(background, "k", "old")) },
	state: func(n *node) string { return describe(n.m.All()) },
}

var setSubject = subject{
	open:  func(n *node) { n.must(n.Attach("set", &n.set)) },
	fill:  func(n *node) { n.must(n.set.Add(background, "k", "old")) },
	state: func(n *node) string { return fmt.Sprint(n.set.Contains("k", "old"), n.set.Contains("k", "new")) },
}

// registerSubject has two siblings, so that Resolve has work to do.
var registerSubject = subject{
	open: func(n *node) { n.must(n.Attach("register", &n.register)) },
	fill: func(n *node) {
		n.must(n.register.Set(background, "k", "old"))
		n.must(n.other.register.Set(background, "k", "sibling")) // before the first write arrives
	},
	state: func(n *node) string {
		var values []string
		for _, sibling := range n.register.Values("k") {
			values = append(values, sibling.Value)
		}
		return fmt.Sprint(values)
	},
}

var counterSubject = subject{
	open:  func(n *node) { n.must(n.Attach("counter", &n.counter)) },
	fill:  func(n *node) { n.must(n.counter.Add(background, "k", 10)) },
	state: func(n *node) string { return describe(n.counter.All()) },
}

// logSubject has events of both nodes, because each truncates only its own.
var logSubject = subject{
	open: func(n *node) { n.must(n.Attach("log", &n.log)) },
	fill: func(n *node) {
		n.must(n.log.Append(background, "old"))
		n.must(n.other.log.Append(background, "old"))
	},
	state: func(n *node) string { return fmt.Sprint(n.log.Len()) },
}

var listSubject = subject{
	open:  func(n *node) { n.must(n.Attach("list", &n.list)) },
	fill:  func(n *node) { n.must(n.list.Append(background, "k", "a", "b", "c", "d", "e", "f")) },
	state: func(n *node) string { return fmt.Sprint(maps.Collect(n.list.All("k"))) },
}

var textSubject = subject{
	open:  func(n *node) { n.must(n.Attach("text", &n.text)) },
	fill:  func(n *node) { n.must(n.text.Insert(background, "k", 0, "abcdef")) },
	state: func(n *node) string { return n.text.Get("k") },
}

var presenceSubject = subject{
	open: func(n *node) {
		n.must(n.Attach("presence", &n.presence))
		n.must(n.presence.Set(background, "old"))
	},
	state:           func(n *node) string { return describe(n.presence.All()) },
	endsWithProcess: true,
}

var presenceMapSubject = subject{
	open: func(n *node) {
		n.must(n.Attach("presence map", &n.presenceMap))
		n.must(n.presenceMap.Set(background, "k", "old"))
	},
	state:           func(n *node) string { return describe(n.presenceMap.Get("k")) },
	endsWithProcess: true,
}

var (
	oldKey = bytes.Repeat([]byte{1}, 32)
	newKey = bytes.Repeat([]byte{2}, 32)
)

// sealedSubject has a value under an old key, so that Reseal has work to do.
var sealedSubject = subject{
	open: func(n *node) {
		var err error
		n.keyring, err = sealed.NewKeyring(newKey, oldKey)
		n.must(err)
		n.sealed, err = sealed.Attach[string](n.Node, "sealed", n.keyring, nil)
		n.must(err)
	},
	fill: func(n *node) {
		n.must(n.keyring.SetKeys(oldKey))
		n.must(n.sealed.Set(background, "k", "old"))
		n.must(n.keyring.SetKeys(newKey, oldKey))
	},
	state: func(n *node) string {
		values, err := n.sealed.GetAll("k", "new")
		return fmt.Sprint(values, err, slices.Collect(n.sealed.Stale()))
	},
}

var metadataSubject = subject{
	open: func(n *node) { n.must(n.SetMetadata(background, []byte("old"))) },
	state: func(n *node) string {
		var all []string
		for _, m := range n.Members() {
			all = append(all, string(m.Metadata))
		}
		return fmt.Sprint(all)
	},
	endsWithProcess: true,
}

// nodeSubject has a key, a presence value, and a service, so that the node's calls have work to do.
var nodeSubject = subject{
	open: func(n *node) {
		mapSubject.open(n)
		presenceSubject.open(n)

		listener, err := n.Listen("service")
		n.must(err)
		go func() {
			for conn, err := listener.Accept(); err == nil; conn, err = listener.Accept() {
				_ = conn.Close() // the caller only dials
			}
		}()
	},
	fill: mapSubject.fill,
}

var blobSubject = subject{
	open: func(n *node) {
		var err error
		n.blobs, err = blob.Open(background, n.Node, blob.Config{Dir: filepath.Join(n.dir, "blobs")})
		n.must(err)
	},
	fill: func(n *node) {
		var err error
		n.ref, err = n.blobs.Put(background, "k", strings.NewReader("old"), 2)
		n.must(err)
		n.other.ref = n.ref
	},
	state: func(n *node) string { return describe(n.blobs.Pins()) },
}

var groupSubject = subject{
	open: func(n *node) {
		var err error
		n.host, err = group.Open(background, n.Node, filepath.Join(n.dir, "groups"))
		n.must(err)
		n.group, err = n.host.Join(background, "joined", group.Config{})
		n.must(err)
		n.must(n.group.Synced(background))

		var backup bytes.Buffer
		n.must(n.group.Backup(background, &backup))
		n.backup = backup.Bytes()
	},
}

// prepare opens and fills a subject, and waits until both nodes have stored it.
func (c *cluster) prepare(s subject) {
	s.open(c.b)
	s.open(c.a)
	if s.fill != nil {
		s.fill(c.a)
	}
	c.a.must(c.a.Confirm(background, gossip.All))
	c.b.must(c.b.Confirm(background, gossip.All))
}
