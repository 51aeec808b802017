package links

import "testing"

func linksTo(peers ...string) *Links {
	ls := &Links{Sparse: true}
	for _, peer := range peers {
		ls.Set(peer, true)
	}
	return ls
}

// A node without a source holds back the updates of an exchange until a live copy arrives.
func TestWithholdUntilLiveCopy(t *testing.T) {
	t.Parallel()
	ls, r := linksTo("child", "parent", "stream"), newReplica("w")
	ls.To("stream").Background = true
	ls.MarkFresh(r)
	fake(r).version++
	ls.RecordMiss(r, true)
	if child, stream := ls.To("child").appendMissing(nil), ls.To("stream").appendMissing(nil); len(child) != 0 || len(stream) != 1 {
		t.Fatalf("after an exchange, the child is sent %v and the stream peer %v, want only the stream peer", child, stream)
	}
	ls.To("stream").Advance(r, fake(r).version)
	ls.DropSettled()
	ls.RecordFirst(r, "parent")
	ls.Resend(r, 0)
	if child, stream := ls.To("child").appendMissing(nil), ls.To("stream").appendMissing(nil); len(child) != 1 || child[0].From != 0 || len(stream) != 0 {
		t.Errorf("after the live copy, the child is sent %v and the stream peer %v, want only the child, from version 0", child, stream)
	}
}

// After a graft, the first update may come from a former descendant that got it from an exchange.
// The link that leads to the writer must stay open, and become the source.
func TestNoPruneBeforeNewSourceIsProven(t *testing.T) {
	t.Parallel()
	ls, r := linksTo("descendant", "old", "upward"), newReplica("w")
	ls.RecordFirst(r, "old")
	ls.Set("old", false)
	ls.ResetRoute(r)
	ls.RecordFirst(r, "descendant")
	if ls.RecordDuplicate(r, "upward") {
		t.Fatal("a link was pruned after one update from the new source")
	}
	for range maxMisses + 1 {
		ls.RecordFirst(r, "upward")
	}
	if got := ls.Source(r); got != "upward" || !ls.RecordDuplicate(r, "descendant") {
		t.Errorf("source = %q, want \"upward\", and the other link pruned", got)
	}
}

// A link that was on standby starts with the next update.
func TestStandbySkipsUpdates(t *testing.T) {
	t.Parallel()
	ls, r := linksTo("bridge"), newReplica("w")
	l := ls.To("bridge")
	l.SetStandby(true)
	ls.MarkFresh(r)
	fake(r).version++
	if got := l.appendMissing(nil); len(got) != 0 {
		t.Errorf("on standby, the missing cursors are %v, want none", got)
	}
	l.SetStandby(false)
	fake(r).version++
	if got := l.appendMissing(nil); len(got) != 1 || got[0].From != 1 {
		t.Errorf("after standby, the missing cursors are %v, want the updates after version 1", got)
	}
}
