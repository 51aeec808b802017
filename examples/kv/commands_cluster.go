package main

import (
	"context"
	"fmt"
	"io"
	"strconv"
	"strings"
	"text/tabwriter"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/debug"
)

func (c *caller) members(ctx context.Context) error {
	var list []debug.Member
	return c.show(ctx, "/v1/members", &list, func() (rows [][]string) {
		for _, m := range list {
			rows = append(rows, []string{m.Name, m.Addr, m.State})
		}
		return rows
	})
}

func (c *caller) status(ctx context.Context) error {
	var s debug.Status
	return c.show(ctx, "/v1/status", &s, func() [][]string { return statusRows(s) })
}

// statusRows returns the rows that every daemon has, followed by those that apply only to this one,
// such as problems.
func statusRows(s debug.Status) [][]string {
	keys := s.Spaces[space]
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
	if s.Store != nil {
		addIfSet("data", s.Store.Dir)
		addIfSet("disk fails", s.Store.Error)
	}
	if s.Syncing {
		addIfSet("syncing", "still catching up; reads may miss keys written before this node started")
	}
	addIfSet("not joined", strings.Join(s.FailedSeeds, ", "))
	addIfSet("conflict", keys.Conflict)
	if keys.Tombstones > 0 || keys.Expired > 0 {
		addIfSet("waiting for", strings.Join(s.Collection.WaitingFor, ", "))
		addIfSet("kept for", strings.Join(s.Collection.Waiting, ", "))
	}
	return rows
}

// writeTable writes rows with aligned columns.
func writeTable(w io.Writer, rows [][]string) error {
	t := tabwriter.NewWriter(w, 0, 0, 2, ' ', 0)
	for _, row := range rows {
		for i, cell := range row {
			if i > 0 {
				fmt.Fprint(t, "\t")
			}
			fmt.Fprint(t, quoteIfNeeded(cell))
		}
		fmt.Fprintln(t)
	}
	return t.Flush()
}

// quoteIfNeeded returns text unchanged if it is one unambiguous, printable line, and otherwise as a
// quoted Go string.
func quoteIfNeeded(text string) string {
	if text == "" || !printable(text) || text[0] == '"' || strings.TrimSpace(text) != text {
		return strconv.Quote(text)
	}
	return text
}
