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
	"github.com/insecure-scuttlebutt/scuttlebutt/examples/kv/internal/keyio"
)

// list prints the keys that begin with a prefix, in order. It fetches them in pages, to bound its
// memory. A listing is smaller than an export, but has no expiry times or binary keys, so list
// reads an export if it needs those.
func (c *caller) list(ctx context.Context) error {
	prefix, err := c.prefix()
	if err != nil {
		return err
	}
	if c.json && c.values { // kv import reads this output, so it needs the expiry times
		return c.printExport(ctx, prefix, "")
	}

	last, err := c.printListing(ctx, prefix)
	if statusOf(err) == api.StatusBinaryKey {
		return c.printExport(ctx, prefix, last)
	}
	return err
}

// printListing prints the pages of a listing, and returns the last key that it has printed. The
// limit parameter applies only if the daemon does not size the page by bytes.
func (c *caller) printListing(ctx context.Context, prefix string) (last string, _ error) {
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
			return last, err
		}
		keys, err := c.printPage(ctx, header, body)
		if err != nil {
			return last, err
		}
		if len(keys) > 0 {
			last = keys[len(keys)-1]
		}
		after, err := pages.nextAfter(ctx, query, header, keys, len(body))
		if err != nil || after == "" {
			return last, err
		}
		query.Set("after", after)
	}
}

// printExport is like printListing, but reads an export of the keys that sort after the given one.
func (c *caller) printExport(ctx context.Context, prefix, after string) error {
	for {
		page, next, err := c.exportPage(ctx, url.Values{"prefix": {prefix}, "after": {after}})
		if err != nil {
			return err
		}

		var text strings.Builder
		for line := range bytes.Lines(page) {
			e, err := keyio.DecodeExported(line)
			if err != nil {
				return c.decodeError(err)
			}
			if err := c.formatEntry(&text, e); err != nil {
				return err
			}
		}
		if err := c.printEntries(text.String()); err != nil {
			return err
		}
		if next == "" {
			return nil
		}
		after = next
	}
}

// listedKeys returns the keys of a listing.
func (c *caller) listedKeys(ctx context.Context, header http.Header, body []byte) (keys []string, err error) {
	err = c.readListing(ctx, header, body, func(e keyio.Entry) error {
		keys = append(keys, e.Key)
		return nil
	})
	return keys, err
}

// printPage prints the entries of a listing in the daemon's order, and returns their keys.
func (c *caller) printPage(ctx context.Context, header http.Header, body []byte) (keys []string, err error) {
	var text strings.Builder
	text.Grow(len(body))
	err = c.readListing(ctx, header, body, func(e keyio.Entry) error {
		keys = append(keys, e.Key)
		return c.formatEntry(&text, e)
	})
	if err != nil {
		return nil, err
	}
	return keys, c.printEntries(text.String())
}

// printEntries prints the lines that formatEntry has made.
func (c *caller) printEntries(text string) error {
	if c.json {
		return c.writeJSON(text)
	}
	_, err := io.WriteString(c.stdout, text)
	return err
}

// formatEntry appends the line for one entry to text.
func (c *caller) formatEntry(text *strings.Builder, e keyio.Entry) error {
	switch {
	case c.json:
		line := newEntryJSON(e.Key)
		if c.values {
			line.Value = e.Value
			line.Expires = e.Expires
		}
		return encodeJSON(text, line)
	case c.values:
		fmt.Fprintln(text, quoteField(e.Key), quoteIfNeeded(string(e.Value)))
	default:
		fmt.Fprintln(text, quoteIfNeeded(e.Key))
	}
	return nil
}

// readListing calls visit for each entry of a listing, and then verifies that a daemon sent it.
func (c *caller) readListing(ctx context.Context, header http.Header, body []byte, visit func(keyio.Entry) error) error {
	if err := decodeListing(body, visit); err != nil {
		return c.decodeError(err)
	}
	return c.verifyListing(ctx, header)
}

// decodeListing calls visit for each entry of the object that GET /v1/kv returns. A map would lose
// the order.
func decodeListing(body []byte, visit func(keyio.Entry) error) error {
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
		e := keyio.Entry{Key: key}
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
