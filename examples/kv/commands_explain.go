package main

import (
	"context"
	"net/url"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/debug"
)

// explain prints why a daemon does or does not show a key.
func (c *caller) explain(ctx context.Context) error {
	if _, err := c.keyPath(); err != nil {
		return err
	}
	query := url.Values{"space": {space}, "key": {c.args[0]}}
	if len(c.args) > 1 {
		query.Set("node", c.args[1])
	}
	var e debug.Explanation
	return c.show(ctx, "/explain?"+query.Encode(), &e, func() [][]string { return [][]string{{e.Text}} })
}
