package main

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"strconv"
	"strings"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip"
)

const (
	// tokenHeader is the header with the token of a write, in the answer to it. A later request with this
	// header, to any daemon, sees that write. It may have several tokens, separated by commas.
	tokenHeader  = "X-Write-Token"
	maxTokens    = 32
	tokenTimeout = 5 * time.Second // how long a request waits for the writes that its tokens name
)

// awaitTokens waits until this daemon has the writes that a request names with tokens. If they do not arrive, it
// answers the request with an error, and returns false.
func (a *handler) awaitTokens(w http.ResponseWriter, r *http.Request) bool {
	var tokens []string
	for _, line := range r.Header.Values(tokenHeader) {
		for token := range strings.SplitSeq(line, ",") {
			if token = strings.TrimSpace(token); token != "" {
				tokens = append(tokens, token)
			}
		}
	}
	if len(tokens) == 0 {
		return true
	}
	if len(tokens) > maxTokens {
		fail(w, http.StatusBadRequest, fmt.Sprintf("%s: got %d tokens, want at most %d", tokenHeader, len(tokens), maxTokens))
		return false
	}
	ctx, cancel := context.WithTimeout(r.Context(), a.tokenTimeout)
	defer cancel()
	switch err := gossip.Await(ctx, a.node, tokens...); {
	case err == nil:
		return true
	case errors.Is(err, gossip.ErrToken):
		fail(w, http.StatusBadRequest, tokenHeader+": "+err.Error())
	case errors.Is(err, gossip.ErrLost):
		fail(w, http.StatusPreconditionFailed, tokenHeader+": "+err.Error())
	case errors.Is(err, gossip.ErrClosed):
		fail(w, http.StatusServiceUnavailable, "the daemon is shutting down")
	default:
		writeUnavailable(w, writeRetry, "this daemon has not yet received the write identified by "+tokenHeader+"; retry, or omit the header to read its current state")
	}
	return false
}

// parseConfirm returns how many daemons must have the write before a request is answered. 1 means this one.
func parseConfirm(r *http.Request) (gossip.Copies, error) {
	query, err := parseQuery(r, "confirm")
	if err != nil || !query.Has("confirm") {
		return 1, err
	}
	switch asked := query.Get("confirm"); asked {
	case "majority":
		return gossip.Majority, nil
	case "all":
		return gossip.All, nil
	default:
		n, err := strconv.Atoi(asked)
		if err != nil || n < 1 {
			return 0, fmt.Errorf("confirm: want majority, all, or a number of daemons (at least 1), got %q", asked)
		}
		return gossip.Copies(n), nil
	}
}

// confirm waits until enough daemons have the latest write. If that fails, it answers the request with an
// error, and returns false.
func (a *handler) confirm(ctx context.Context, w http.ResponseWriter, copies gossip.Copies) bool {
	w.Header().Set(tokenHeader, gossip.Token(a.node))
	if copies == 1 {
		return true
	}
	err := gossip.Confirm(ctx, a.node, copies)
	if err != nil {
		fail(w, http.StatusGatewayTimeout, "written, but not confirmed: "+err.Error())
	}
	return err == nil
}
