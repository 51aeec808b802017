package cli

import (
	"context"
	"fmt"
	"maps"
	"net/url"
	"slices"
	"strconv"
	"strings"

	"github.com/insecure-scuttlebutt/scuttlebutt/examples/kv/internal/api"
	"github.com/insecure-scuttlebutt/scuttlebutt/examples/kv/internal/wording"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/debug"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/transport"
)

func (c *caller) members(ctx context.Context) error {
	var list []debug.MemberDetails
	return c.show(ctx, "/v1/members", isMemberList, &list, func() (rows [][]string) {
		for _, m := range list {
			row := []string{m.Name, m.Addr, m.State}
			if m.Zone != "" {
				row = append(row, m.Zone)
			}
			if m.Release != "" { // the label tells it from the zone, which can be missing
				row = append(row, "release="+m.Release)
			}
			rows = append(rows, row)
		}
		return rows
	})
}

func (c *caller) status(ctx context.Context) error {
	var s debug.Status
	return c.show(ctx, "/v1/status", hasFields("spaces"), &s, func() [][]string {
		rows := statusRows(s)
		failed, err := c.failedMembers(ctx)
		if err != nil { // the other rows are still useful
			report(c.stderr, "kv status: warning: cannot list the failed members: %v", err)
		}
		if len(failed) > 0 {
			rows = append(rows, []string{"failed", strings.Join(failed, ", ")})
		}
		return rows
	})
}

// failedMembers returns the sorted names of the members that the daemon considers failed.
func (c *caller) failedMembers(ctx context.Context) ([]string, error) {
	body, _, err := c.fetch(ctx, "/v1/members")
	if err != nil {
		return nil, err
	}
	var members []debug.Member
	if err := c.decode(body, isMemberList, &members); err != nil {
		return nil, err
	}
	var names []string
	for _, m := range members {
		if m.State == "failed" {
			names = append(names, m.Name)
		}
	}
	slices.Sort(names)
	return names, nil
}

// statusRows returns the rows that every daemon has, followed by those that apply only to this one,
// such as problems.
func statusRows(s debug.Status) [][]string {
	keys := s.Spaces[api.Space]
	rows := [][]string{
		{"node", s.Name},
		{"peers", strconv.Itoa(s.Peers)},
		{"keys", strconv.Itoa(keys.Keys)},
		{"bytes", strconv.FormatInt(keys.Bytes, 10)},
		{"tombstones", strconv.Itoa(keys.Tombstones)},
		{"hash", keys.Hash},
	}
	addIfSet := func(name, text string) {
		if text != "" {
			rows = append(rows, []string{name, text})
		}
	}
	addEach := func(name string, sentences []string) {
		for _, text := range sentences {
			addIfSet(name, text)
		}
	}
	addIfSet("zone", s.Zone)
	if s.Store != nil {
		addIfSet("data", s.Store.Dir)
		addIfSet("disk fails", s.Store.Error)
	}
	if s.Syncing {
		addIfSet("syncing", "still catching up; reads may miss keys written before this node started")
	}
	if s.Lag != nil {
		addIfSet("behind by", lagText(*s.Lag))
	}
	for _, name := range slices.Sorted(maps.Keys(s.LaggingPeers)) {
		addIfSet("lagging peer", name+": "+lagText(s.LaggingPeers[name]))
	}
	addIfSet("unreachable", strings.Join(s.Unreachable, ", "))
	addEach("not joined", s.FailedSeeds)
	for _, p := range s.Problems {
		if p.Kind != string(transport.ProblemAlone) { // which repeats a failed seed
			addIfSet("problem", wording.Message(p.Text))
		}
	}
	addEach("reload error", s.FailedReloads)
	addIfSet("conflict", keys.Conflict)
	if keys.Tombstones > 0 || keys.Expired > 0 {
		addIfSet("waiting for", strings.Join(s.Collection.WaitingFor, ", "))
		for _, reason := range s.Collection.Waiting {
			addIfSet("collection", "delayed: "+reason)
		}
	}
	if r := s.Collection.Reserve; r != nil && r.Tombstones > 0 {
		addIfSet("deletes kept for", strings.Join(r.Nodes, ", "))
	}
	return rows
}

func lagText(l debug.Lag) string {
	if l.Versions == 1 {
		return fmt.Sprintf("1 version, %.1f s", l.Seconds)
	}
	return fmt.Sprintf("%d versions, %.1f s", l.Versions, l.Seconds)
}

// explain prints why a daemon does or does not show a key.
func (c *caller) explain(ctx context.Context) error {
	if _, err := c.keyPath(); err != nil {
		return err
	}
	query := url.Values{"space": {api.Space}, "key": {c.args[0]}}
	if len(c.args) > 1 {
		query.Set("node", c.args[1])
	}
	var e debug.Explanation
	return c.show(ctx, "/explain?"+query.Encode(), hasFields("cause", "text"), &e, func() [][]string { return [][]string{{e.Text}} })
}
