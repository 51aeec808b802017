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

// list prints the keys that begin with a prefix, in order. It fetches them in pages, because a
// daemon limits the time for each response.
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
	for {
		// A page is read completely before it is printed, so that a pager cannot stall the response.
		body, header, err := c.fetch(ctx, "/v1/kv?"+query.Encode())
		if err != nil {
			return err
		}
		if err := c.printPage(body); err != nil {
			return err
		}
		after, err := c.nextAfter(header, query.Get("after"))
		if err != nil || after == "" {
			return err
		}
		query.Set("after", after)
	}
}

// nextAfter returns the after parameter for the next page, or "" if this page is the last.
func (c *caller) nextAfter(header http.Header, previous string) (string, error) {
	after, err := url.QueryUnescape(header.Get("X-Next-After"))
	if err != nil || after != "" && after <= previous {
		return "", fmt.Errorf("%s sent an invalid X-Next-After header", c.addr)
	}
	return after, nil
}

// printPage prints the entries of a listing in the daemon's order.
func (c *caller) printPage(body []byte) error {
	entries, err := decodeListing(body)
	if err != nil {
		return c.decodeError(err)
	}
	var text strings.Builder
	for _, e := range entries {
		switch {
		case c.json:
			if !c.values {
				e.Value = nil
			}
			if err := encodeJSON(&text, e); err != nil {
				return err
			}
		case c.values:
			fmt.Fprintln(&text, quoteField(e.Key), quoteIfNeeded(string(e.Value)))
		default:
			fmt.Fprintln(&text, quoteIfNeeded(e.Key))
		}
	}
	if c.json {
		return c.writeJSON(text.String())
	}
	_, err = io.WriteString(c.stdout, text.String())
	return err
}

// decodeListing decodes the object that GET /v1/kv returns. A map would lose the order, and merge
// keys that differ only in bytes that are not valid UTF-8.
func decodeListing(body []byte) (entries []entryJSON, err error) {
	d := json.NewDecoder(bytes.NewReader(body))
	if token, _ := d.Token(); token != json.Delim('{') {
		return nil, errors.New("it is not a JSON object")
	}
	for d.More() {
		token, err := d.Token()
		if err != nil {
			return nil, err
		}
		key, _ := token.(string) // the decoder allows no other type here
		e := entryJSON{Key: key}
		if err := d.Decode(&e.Value); err != nil {
			return nil, err
		}
		entries = append(entries, e)
	}
	_, err = d.Token() // the closing brace
	return entries, err
}
