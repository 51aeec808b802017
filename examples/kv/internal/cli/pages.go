package cli

import (
	"bytes"
	"context"
	"fmt"
	"net/http"
	"net/url"
	"strconv"
	"strings"

	"github.com/insecure-scuttlebutt/scuttlebutt/examples/kv/internal/api"
	"github.com/insecure-scuttlebutt/scuttlebutt/examples/kv/internal/keyio"
)

// A daemon announces the next page of a listing or an export in X-Next-After. A proxy may drop that
// header, so its absence does not prove that a page is the last.

// announcedAfter returns the after parameter for the next page, or "" if header has none.
func (c *caller) announcedAfter(header http.Header, previous string) (string, error) {
	after, err := url.QueryUnescape(header.Get("X-Next-After"))
	noProgress := after != "" && after <= previous
	if err != nil || noProgress {
		return "", fmt.Errorf("%s sent an invalid X-Next-After header", c.addr)
	}
	return after, nil
}

// nextExportAfter returns the after parameter for the next page of an export, or "" at the end.
func (c *caller) nextExportAfter(header http.Header, page []byte, previous string) (string, error) {
	after, err := c.announcedAfter(header, previous)
	if err != nil || after != "" {
		return after, err
	}

	// A daemon ends a page with the line that reaches either the requested size or the default.
	lastLine := bytes.LastIndexByte(bytes.TrimSuffix(page, []byte("\n")), '\n') + 1
	endsAt := func(size int) bool { return lastLine < size && size <= len(page) }
	if !endsAt(api.MaxPageBytes) && !endsAt(api.ExportPageBytes) {
		return "", nil
	}

	last, err := keyio.DecodeExported(page[lastLine:])
	if err != nil {
		return "", c.decodeError(err)
	}
	after = last.Key
	if after <= previous {
		return "", fmt.Errorf("%s ignored the after parameter", c.addr)
	}
	return after, nil
}

// A pager finds the successive pages of one listing.
type pager struct {
	caller *caller

	// nearsEnd means that the remaining keys fit in the next page. Asking again after that page
	// would follow a writer of ascending keys forever.
	nearsEnd bool
}

// nextAfter returns the after parameter for the next page, or "" at the end. The response to query
// had the given header, keys, and size in bytes.
func (p *pager) nextAfter(ctx context.Context, query url.Values, header http.Header, keys []string, size int) (string, error) {
	after, err := p.caller.announcedAfter(header, query.Get("after"))
	if err != nil || after != "" || len(keys) == 0 {
		return after, err
	}

	// A page with values omits the keys that are deleted while the daemon sends it.
	limit := query.Get("limit")
	hasLink := strings.Contains(header.Get("Link"), `rel="next"`)
	isFull := hasLink || strconv.Itoa(len(keys)) == limit || size >= api.MaxPageBytes
	mayHaveShrunk := !query.Has("keys-only") && !isUsualListingHeader(header) && !p.nearsEnd
	if !isFull && !mayHaveShrunk {
		return "", nil
	}

	last := keys[len(keys)-1]
	rest, err := p.fetchKeys(ctx, url.Values{"prefix": query["prefix"], "after": {last}, "limit": {limit}})
	if err != nil || len(rest) == 0 {
		return "", err
	}
	ignoresAfter := rest[0] == keys[0]
	if ignoresAfter || last <= query.Get("after") {
		return "", nil
	}
	p.nearsEnd = strconv.Itoa(len(rest)) != limit
	return last, nil
}

// fetchKeys fetches a listing without its values. It modifies query.
func (p *pager) fetchKeys(ctx context.Context, query url.Values) ([]string, error) {
	query.Set("keys-only", "")
	body, header, err := p.caller.fetch(ctx, "/v1/kv?"+query.Encode())
	if err != nil {
		return nil, err
	}
	return p.caller.listedKeys(ctx, header, body)
}
