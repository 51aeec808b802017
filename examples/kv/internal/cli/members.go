package cli

import (
	"context"
	"net/http"
	"net/url"
)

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
