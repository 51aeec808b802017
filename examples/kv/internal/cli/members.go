package cli

import (
	"context"
	"fmt"
	"net/http"
	"net/url"
	"slices"
	"strings"

	"github.com/insecure-scuttlebutt/scuttlebutt/examples/kv/internal/api"
	"github.com/insecure-scuttlebutt/scuttlebutt/examples/kv/internal/parse"
)

// join makes the daemon contact the gossip addresses in the arguments.
func (c *caller) join(ctx context.Context) error {
	addrs := parse.List(strings.Join(c.args, ","))
	if len(addrs) == 0 || len(addrs) > api.MaxJoin {
		return usageError(fmt.Sprintf("want 1 to %d addresses, got %d", api.MaxJoin, len(addrs)))
	}
	for i, text := range addrs {
		switch a, err := parse.Seed(text); {
		case err != nil:
			return usageError(fmt.Sprintf("address %d: %v", i+1, err))
		case a.Scheme == parse.SRV:
			addrs[i] = "srv://" + a.Host
		case a.Scheme != "":
			return usageError(fmt.Sprintf("address %d is a URL, but gossip does not use HTTP; use the host:port of that node's -bind", i+1))
		}
	}
	var joined api.Joined
	err := c.post(ctx, "/v1/join?"+url.Values{"addr": addrs}.Encode(), hasFields("joined"), &joined)
	switch {
	case err != nil:
		return err
	case c.json:
		return c.printJSON(joined)
	}
	_, err = fmt.Fprintf(c.stdout, "joined nodes=%d\n", joined.Count)
	return err
}

// retireJSON is what retire prints for each node with -json.
type retireJSON struct {
	Name string `json:"name"`
}

// retire declares failed daemons permanently lost. It stops at the first one that cannot be retired.
func (c *caller) retire(ctx context.Context) error {
	switch {
	case c.retireAll && len(c.args) > 0:
		return usageError("want NODE or -unreachable, got both")
	case c.retireAll:
		return c.retireUnreachable(ctx)
	case len(c.args) == 0:
		return usageError("want NODE or -unreachable, got 0 arguments")
	case slices.Contains(c.args, ""):
		return usageError("the name of a node must not be empty")
	}
	for i, name := range c.args {
		err := c.retireNode(ctx, name)
		if err != nil && len(c.args) > 1 {
			return fmt.Errorf("stopped at %q, after %d of %d nodes: %w", name, i, len(c.args), err)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

func (c *caller) retireNode(ctx context.Context, name string) error {
	err := c.send(ctx, http.MethodPost, "/v1/members/"+url.PathEscape(name)+"/retire", nil)
	if err == nil && c.json {
		err = c.printJSON(retireJSON{name})
	}
	return err
}

// retireUnreachable retires all daemons that are not live, and prints their names.
func (c *caller) retireUnreachable(ctx context.Context) error {
	var retired api.Retired
	err := c.post(ctx, "/v1/retire-unreachable", hasFields("retired"), &retired)
	if err != nil {
		return err
	}
	for _, name := range retired.Names {
		if c.json {
			err = c.printJSON(retireJSON{name})
		} else {
			_, err = fmt.Fprintf(c.stdout, "retired %q\n", name)
		}
		if err != nil {
			return err
		}
	}
	return nil
}
