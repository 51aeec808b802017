package members

import (
	"fmt"
	"math/rand"
	"testing"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/clock"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/engine/internal/updates"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/message"
)

func TestFeed(t *testing.T) {
	var rs Reports
	var f Feed
	hasher := updates.NewHasher("")
	add := func(node string, at clock.Timestamp) *message.Report {
		r := &message.Report{Member: clock.Replica{Node: node, Epoch: 1}, HLC: at}
		rs.Merge(hasher, time.Time{}, r)
		return r
	}
	next := func(theirs uint64) (nodes []string) {
		fitTwo := func(all []message.Report) []message.Report { return all[:min(2, len(all))] }
		for _, r := range f.Next(&rs, theirs, rand.New(rand.NewSource(rand.Int63())), fitTwo) {
			nodes = append(nodes, r.Member.Node)
		}
		return nodes
	}
	expect := func(when string, theirs uint64, want string) {
		t.Helper()
		if got := fmt.Sprint(next(theirs)); got != want {
			t.Errorf("%s: sent %s, want %s", when, got, want)
		}
	}

	expect("without reports", 1, "[]")
	add("a", 1)
	add("b", 1)
	add("c", 1)
	expect("at first", 1, "[c b]")

	add("a", 2)
	add("b", 2)
	f.Received(&rs, add("d", 2))
	add("c", 2)
	expect("with a backlog", 2, "[a b]")
	expect("with the rest of it", 3, "[c]")
	expect("while the peer's reports change", 4, "[]")
	if got := next(4); len(got) != 2 {
		t.Errorf("while the hashes stay different: sent %v, want two reports again", got)
	}

	add("d", 3)
	expect("after the peer's report was replaced", 5, "[d]")
	add("d", 4)
	expect("with equal hashes", rs.Sum(), "[]")
	expect("after equal hashes", 6, "[]")
}

func TestFeedsSkipAllSendersOfReport(t *testing.T) {
	var rs Reports
	var first, second, other Feed
	r := &message.Report{Member: clock.Replica{Node: "a", Epoch: 1}, HLC: 1}
	rs.Merge(updates.NewHasher(""), time.Time{}, r)
	first.Received(&rs, r)
	second.Received(&rs, r)

	got := [3]bool{first.HasUnsent(&rs), second.HasUnsent(&rs), other.HasUnsent(&rs)}
	if want := [3]bool{false, false, true}; got != want {
		t.Errorf("HasUnsent for two senders and another peer = %v, want %v", got, want)
	}
}
