package cli

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"strconv"
	"strings"

	"github.com/insecure-scuttlebutt/scuttlebutt/examples/kv/internal/api"
)

// list prints the keys that begin with a prefix, in order. It fetches them in pages, to bound its
// memory. The limit parameter applies only if the daemon does not size the page by bytes.
func (c *caller) list(ctx context.Context) error {
	prefix, err := c.prefix()
	if err != nil {
		return err
	}
	query := url.Values{"prefix": {prefix}, "limit": {strconv.Itoa(api.MaxPage)}, "keys-only": {""}}
	if c.values {
		query.Del("keys-only")
		query.Set("limit", strconv.Itoa(maxResponseBytes/maxLine)) // so that a page of the largest values fits
	}

	pages := pager{caller: c}
	for {
		// A page is read completely before it is printed, so that a pager cannot stall the response.
		body, header, err := c.fetchPage(ctx, "/v1/kv?"+query.Encode())
		if err != nil {
			return err
		}
		keys, err := c.printPage(ctx, header, body)
		if err != nil {
			return err
		}
		after, err := pages.nextAfter(ctx, query, header, keys, len(body))
		if err != nil || after == "" {
			return err
		}
		query.Set("after", after)
	}
}

// listedKeys returns the keys of a listing.
func (c *caller) listedKeys(ctx context.Context, header http.Header, body []byte) (keys []string, err error) {
	err = c.readListing(ctx, header, body, func(e entryJSON) error {
		keys = append(keys, e.Key)
		return nil
	})
	return keys, err
}

// printPage prints the entries of a listing in the daemon's order, and returns their keys.
func (c *caller) printPage(ctx context.Context, header http.Header, body []byte) (keys []string, err error) {
	var text strings.Builder
	text.Grow(len(body))
	err = c.readListing(ctx, header, body, func(e entryJSON) error {
		keys = append(keys, e.Key)
		return c.formatEntry(&text, e)
	})
	if err != nil {
		return nil, err
	}

	if c.json {
		return keys, c.writeJSON(text.String())
	}
	_, err = io.WriteString(c.stdout, text.String())
	return keys, err
}

// formatEntry appends the line for one entry of a listing to text.
func (c *caller) formatEntry(text *strings.Builder, e entryJSON) error {
	switch {
	case c.json:
		if !c.values {
			e.Value = nil
		}
		return encodeJSON(text, e)
	case c.values:
		fmt.Fprintln(text, quoteField(e.Key), quoteIfNeeded(string(e.Value)))
	default:
		fmt.Fprintln(text, quoteIfNeeded(e.Key))
	}
	return nil
}

// readListing calls visit for each entry of a listing, and then verifies that a daemon sent it.
func (c *caller) readListing(ctx context.Context, header http.Header, body []byte, visit func(entryJSON) error) error {
	if err := decodeListing(body, visit); err != nil {
		return c.decodeError(err)
	}
	return c.verifyListing(ctx, header)
}

// decodeListing calls visit for each entry of the object that GET /v1/kv returns. A map would lose
// the order, and merge keys that differ only in bytes that are not valid UTF-8.
func decodeListing(body []byte, visit func(entryJSON) error) error {
	d := json.NewDecoder(bytes.NewReader(body))
	if token, _ := d.Token(); token != json.Delim('{') {
		return errors.New("it is not a JSON object")
	}
	for d.More() {
		token, err := d.Token()
		if err != nil {
			return err
		}
		key, _ := token.(string) // the decoder allows no other type here
		e := entryJSON{Key: key}
		if err := d.Decode(&e.Value); err != nil {
			return err
		}
		if err := visit(e); err != nil {
			return err
		}
	}
	_, err := d.Token() // the closing brace
	return err
}
