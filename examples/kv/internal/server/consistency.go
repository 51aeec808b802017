package server

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/examples/kv/internal/api"
	"github.com/insecure-scuttlebutt/scuttlebutt/examples/kv/internal/wording"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/transport"
)

// syncTimeout is how long a request waits for the daemon to catch up. It is longer than it takes to
// found a cluster, so the first daemon answers requests that arrive right after it starts. It is
// shorter than the default -timeout of commands, so they see the cause of a failure.
const syncTimeout = 8 * time.Second

// ready reports whether this daemon has caught up with the cluster. It does not wait, because load
// balancers probe with short timeouts.
//
// A daemon with problems can still be ready. It lists them only on request, because clients compare the
// body with "ok".
func (h *handler) ready(w http.ResponseWriter, r *http.Request) {
	if !h.awaitSynced(w, r, 0) {
		return
	}
	h.health(w, r)
	if r.URL.Query().Has("verbose") {
		s := h.node.Status()
		if s.Store.Failure != "" {
			fmt.Fprintf(w, "\nstore: %s", s.Store.Failure)
		}
		for _, p := range s.Problems {
			fmt.Fprintf(w, "\n%s: %s", p.Kind, wording.Message(p.Text))
		}
		fmt.Fprintln(w)
	}
}

// awaitCatchUp waits briefly until this daemon has caught up with the cluster. If it has not by
// then, it responds with an error and returns false. A handler must call it before any response
// that depends on having all keys, which includes concluding that a key is absent.
func (h *handler) awaitCatchUp(w http.ResponseWriter, r *http.Request) bool {
	return h.awaitSynced(w, r, h.syncTimeout)
}

func (h *handler) awaitSynced(w http.ResponseWriter, r *http.Request, wait time.Duration) bool {
	ctx, cancel := context.WithTimeout(r.Context(), wait)
	defer cancel()
	defer context.AfterFunc(h.shutdown, cancel)()
	err := h.node.Synced(ctx)
	if err == nil {
		return true
	}
	if errors.Is(err, gossip.ErrClosed) || h.shutdown.Err() != nil {
		api.WriteError(w, http.StatusServiceUnavailable, "the daemon is shutting down")
	} else {
		writeUnavailable(w, busyRetry, whyNotSynced(h.node.Status()))
	}
	return false
}

// whyNotSynced explains why a daemon has not caught up.
func whyNotSynced(s gossip.Status) string {
	var problems []string
	for _, p := range s.Problems {
		if p.Kind != transport.ProblemAlone { // which repeats a failed seed
			problems = append(problems, p.Text)
		}
	}

	explained := strings.Join(problems, "; ")
	isUnexplained := func(f transport.SeedFailure) bool { return !strings.Contains(explained, f.String()) }
	summary := "this daemon is still catching up with the cluster"
	if slices.ContainsFunc(s.FailedSeeds, isUnexplained) {
		summary = fmt.Sprintf("this daemon is not caught up: it has not found the others at its -join addresses: %v", s.FailedSeeds)
	}
	return wording.Message(strings.Join(slices.Insert(problems, 0, summary), "; "))
}

const (
	maxTokens    = 32              // in one request
	tokenTimeout = 5 * time.Second // for the writes that tokens identify to arrive
)

// awaitTokens waits until this daemon has the writes that the request's tokens identify. If it
// cannot, it responds with an error and returns false.
func (h *handler) awaitTokens(w http.ResponseWriter, r *http.Request) bool {
	var tokens []string
	for _, line := range r.Header.Values(api.TokenHeader) {
		for token := range strings.SplitSeq(line, ",") {
			token = strings.TrimSpace(token)
			if token != "" {
				tokens = append(tokens, token)
			}
		}
	}
	if len(tokens) == 0 {
		return true
	}
	if len(tokens) > maxTokens {
		api.WriteError(w, http.StatusBadRequest, fmt.Sprintf("%s: got %d tokens, want at most %d", api.TokenHeader, len(tokens), maxTokens))
		return false
	}
	ctx, cancel := context.WithTimeout(r.Context(), h.tokenTimeout)
	defer cancel()
	switch err := h.node.Await(ctx, tokens...); {
	case err == nil:
		return true
	case errors.Is(err, gossip.ErrToken):
		api.WriteError(w, http.StatusBadRequest, api.TokenHeader+": "+wording.Error(err))
	case errors.Is(err, gossip.ErrLost):
		api.WriteError(w, http.StatusPreconditionFailed, api.TokenHeader+": "+wording.Error(err))
	case errors.Is(err, gossip.ErrClosed):
		api.WriteError(w, http.StatusServiceUnavailable, "the daemon is shutting down")
	default:
		writeUnavailable(w, writeRetry, "this daemon has not yet received the write identified by "+api.TokenHeader+"; retry, or omit the header to read its current state")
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
	case "live":
		return gossip.Live, nil
	case "all":
		return gossip.All, nil
	default:
		n, err := strconv.Atoi(asked)
		if err != nil || n < 1 {
			return 0, fmt.Errorf("confirm: want majority, all, or a number of daemons (at least 1), or live for every live daemon; got %q", asked)
		}
		return gossip.Copies(n), nil
	}
}

// confirm sets the write token and waits until enough daemons have the latest write. If that fails,
// it responds with an error and returns false.
func (h *handler) confirm(ctx context.Context, w http.ResponseWriter, copies gossip.Copies) bool {
	w.Header().Set(api.TokenHeader, h.node.Token())
	if copies == 1 {
		return true
	}
	err := h.node.Confirm(ctx, copies)
	if err != nil {
		api.WriteError(w, http.StatusGatewayTimeout, api.Written+"not confirmed: "+wording.Error(err))
	}
	return err == nil
}
