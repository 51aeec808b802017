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
	// tokenHeader carries the token of a write in the response to it. A later request with this
	// header sees that write on any daemon. It may list several tokens, separated by commas.
	tokenHeader  = "X-Write-Token"
	maxTokens    = 32
	tokenTimeout = 5 * time.Second // for the writes that tokens identify to arrive
)

// awaitTokens waits until this daemon has the writes that the request's tokens identify. If it
// cannot, it responds with an error and returns false.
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

// parseConfirm returns the number of daemons that must have a write before the response is sent.
// The default of 1 means only this daemon.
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

// confirm sets the write token and waits until enough daemons have the latest write. If that fails,
// it responds with an error and returns false.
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
