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
	"unicode/utf8"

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
	for {
		// A page is read completely before it is printed, so that a pager cannot stall the response.
		body, header, err := c.fetchPage(ctx, "/v1/kv?"+query.Encode())
		if err != nil {
			return err
		}
		if err := c.printPage(ctx, header, body); err != nil {
			return err
		}
		after, err := c.nextAfter(header, query.Get("after"))
		if err == nil && after == "" {
			after, err = c.unannouncedAfter(ctx, query, header, body)
		}
		if err != nil || after == "" {
			return err
		}
		query.Set("after", after)
	}
}

// nextAfter returns the after parameter for the next page, or "" if this page is the last.
func (c *caller) nextAfter(header http.Header, previous string) (string, error) {
	after, err := url.QueryUnescape(header.Get("X-Next-After"))
	noProgress := after != "" && after <= previous
	if err != nil || noProgress {
		return "", fmt.Errorf("%s sent an invalid X-Next-After header", c.addr)
	}
	return after, nil
}

// unannouncedAfter is nextAfter for a page without X-Next-After, which a proxy may have dropped. If
// the page is full or lacks other headers too, it asks whether a key follows.
func (c *caller) unannouncedAfter(ctx context.Context, query url.Values, header http.Header, page []byte) (string, error) {
	keys, err := c.listedKeys(ctx, header, page)
	if err != nil || len(keys) == 0 {
		return "", err
	}
	isFull := strconv.Itoa(len(keys)) == query.Get("limit") || len(page) >= api.MaxPageBytes
	if !isFull && isUsualListingHeader(header) {
		return "", nil
	}

	// A listing replaces the bytes that are not valid UTF-8, so such a key is no exact position.
	last := keys[len(keys)-1]
	if strings.ContainsRune(last, utf8.RuneError) {
		if isFull && !isUsualListingHeader(header) {
			return "", fmt.Errorf("cannot list the keys after %q: the proxy at %s must forward the X-Next-After header", last, c.addr)
		}
		return "", nil
	}

	probe := url.Values{"prefix": query["prefix"], "after": {last}, "limit": {"1"}, "keys-only": {""}}
	page, header, err = c.fetch(ctx, "/v1/kv?"+probe.Encode())
	if err != nil {
		return "", err
	}
	next, err := c.listedKeys(ctx, header, page)
	if err != nil || len(next) == 0 {
		return "", err
	}

	ignoresAfter := next[0] == keys[0]
	if ignoresAfter || last <= query.Get("after") {
		return "", nil
	}
	return last, nil
}

// listedKeys returns the keys of a listing.
func (c *caller) listedKeys(ctx context.Context, header http.Header, body []byte) (keys []string, err error) {
	err = c.readListing(ctx, header, body, func(e entryJSON) error {
		keys = append(keys, e.Key)
		return nil
	})
	return keys, err
}

// printPage prints the entries of a listing in the daemon's order.
func (c *caller) printPage(ctx context.Context, header http.Header, body []byte) error {
	var text strings.Builder
	text.Grow(len(body))
	err := c.readListing(ctx, header, body, func(e entryJSON) error { return c.formatEntry(&text, e) })
	if err != nil {
		return err
	}
	if c.json {
		return c.writeJSON(text.String())
	}
	_, err = io.WriteString(c.stdout, text.String())
	return err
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
