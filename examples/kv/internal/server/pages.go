package server

import (
	"fmt"
	"net/http"
	"net/url"
	"strconv"
	"strings"

	"github.com/insecure-scuttlebutt/scuttlebutt/examples/kv/internal/api"
)

// maxSizedPages limits the concurrent pages whose size the client chose, because each is in memory
// until it has been sent. Further requests get a page of the default size.
const maxSizedPages = 16

// parsePageBytes returns the size of the page that a request asks for, or 0 for the default.
func parsePageBytes(r *http.Request) (int, error) {
	text := r.Header.Get(api.PageBytesHeader)
	if text == "" {
		return 0, nil
	}
	n, err := strconv.Atoi(text)
	if err != nil || n < 1 {
		return 0, fmt.Errorf("%s: want a positive number, got %.64q", api.PageBytesHeader, text)
	}
	return min(n, api.MaxPageBytes), nil
}

// setNextAfter announces that another page follows the key last.
func setNextAfter(header http.Header, last string) {
	header.Set("X-Next-After", strings.ReplaceAll(url.QueryEscape(last), "+", "%20")) // + means a space only in form encoding
}

// setNextListing is setNextAfter for a listing, which also links to the next page. It modifies query.
func setNextListing(header http.Header, r *http.Request, query url.Values, last string) {
	setNextAfter(header, last)
	query.Set("after", last)
	// Clients may append the link to the daemon's address, so it has a path unless that path is known
	// to be wrong. A link with only a query is relative to the URL that the client requested.
	path := "/v1/kv"
	if strings.Trim(r.Header.Get("X-Forwarded-Prefix"), "/") != "" {
		path = ""
	}
	header.Set("Link", "<"+path+"?"+query.Encode()+`>; rel="next"`)
}
