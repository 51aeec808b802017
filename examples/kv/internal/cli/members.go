package cli

import (
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"net/url"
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
			return usageError(err.Error())
		case a.Scheme == parse.SRV:
			addrs[i] = "srv://" + a.Host
		case a.Scheme != "":
			return usageError(fmt.Sprintf("%q is a URL, but gossip does not use HTTP; use the host:port of that node's -bind", text))
		}
	}
	var joined api.Joined
	err := c.request(ctx, http.MethodPost, "/v1/join?"+url.Values{"addr": addrs}.Encode(), nil, func(r *response) error {
		if err := json.NewDecoder(r).Decode(&joined); err != nil {
			return c.decodeError(err)
		}
		return nil
	})
	switch {
	case err != nil:
		return err
	case c.json:
		return c.printJSON(joined)
	}
	_, err = fmt.Fprintf(c.stdout, "joined nodes=%d\n", joined.Count)
	return err
}

// retireJSON is what retire prints with -json.
type retireJSON struct {
	Name string `json:"name"`
}

// retire declares a failed daemon permanently lost.
func (c *caller) retire(ctx context.Context) error {
	name := c.args[0]
	if name == "" {
		return usageError("the name of a node must not be empty")
	}
	err := c.request(ctx, http.MethodPost, "/v1/members/"+url.PathEscape(name)+"/retire", nil, nil)
	if err == nil && c.json {
		err = c.printJSON(retireJSON{name})
	}
	return err
}
