package server

import (
	"errors"
	"fmt"
	"maps"
	"net/http"
	"slices"
	"strings"
)

// consulParameters has advice for each parameter that changes the meaning of a request to Consul,
// whose API also has the path /v1/kv. It omits raw and stale, which ask for what kv always does.
var consulParameters = map[string]string{
	"recurse":    "list the keys with GET /v1/kv?prefix=, and send one request for each",
	"keys":       "use GET /v1/kv?keys-only&prefix=",
	"separator":  "a listing has every key with the prefix",
	"index":      "use GET /v1/watch",
	"wait":       "use GET /v1/watch",
	"consistent": "send X-Write-Token to see an earlier write",
	"cas":        "use If-Match or If-None-Match, which check only this daemon's copy",
	"acquire":    "kv has no locks",
	"release":    "kv has no locks",
	"flags":      "kv does not store flags",
	"dc":         "a cluster has only one set of keys",
	"ns":         "a cluster has only one set of keys",
	"partition":  "a cluster has only one set of keys",
}

// checkSupported returns an error if r asks for something that the route would not do.
func (rt Route) checkSupported(r *http.Request) error {
	query, err := parseQuery(r)
	writes := rt.Method != http.MethodGet
	if err != nil && rt.Path != healthPath && rt.Path != readyPath { // a failed probe would take the daemon out of service
		return err
	}
	for _, name := range slices.Sorted(maps.Keys(query)) {
		switch advice := consulParameters[name]; {
		case slices.Contains(rt.Parameters, name):
		case advice != "" && strings.HasPrefix(rt.Path, "/v1/kv"):
			return fmt.Errorf("the parameter %q is not supported: %s", name, advice)
		case !writes: // reads may have other parameters, such as one that bypasses a cache
		case len(rt.Parameters) == 0:
			return fmt.Errorf("unknown parameter %.64q: this route takes none", name)
		default:
			return fmt.Errorf("unknown parameter %.64q: want %s", name, strings.Join(rt.Parameters, " or "))
		}
	}
	if writes {
		return rt.checkWriteHeader(r.Header)
	}
	return nil
}

func (rt Route) checkWriteHeader(h http.Header) error {
	switch {
	case h.Get("Content-Range") != "":
		return errors.New("the Content-Range header is not supported: send the whole value")
	case h.Get("X-TTL") != "":
		return errors.New("the X-TTL header is only for responses: use the ttl parameter of PUT")
	case rt.Path != keyPath && (h["If-Match"] != nil || h["If-None-Match"] != nil):
		return errors.New("the If-Match and If-None-Match headers are supported only for a single key")
	}
	return nil
}
