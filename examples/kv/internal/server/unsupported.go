package server

import (
	"errors"
	"fmt"
	"maps"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"unicode"
)

// Clients add parameters of their own, for tracing or to bypass a cache, and the daemon ignores
// those. It refuses a request only if ignoring a part of it would make success misleading. Refusing
// more than this file does would break existing clients.

// operation is a set of the API's operations on keys.
type operation int

const (
	opGet operation = 1 << iota
	opList
	opPut
	opDelete
	opImport

	opRead  = opGet | opList
	opStore = opPut | opImport
	opWrite = opStore | opDelete
)

// operations identifies the routes for which a feature of another store can change the result.
var operations = map[string]operation{
	"GET " + keyPath:    opGet,
	"GET /v1/kv":        opList,
	"PUT " + keyPath:    opPut,
	"DELETE " + keyPath: opDelete,
	"POST /v1/import":   opImport,
}

// missingFeature describes parameters that ask for a feature of another store. Most are from
// Consul, whose API also has the path /v1/kv.
type missingFeature struct {
	names   []string  // in lower case
	affects operation // the parameters have no meaning for other operations
	neutral []string  // values that ask for what kv always does
	advice  string
}

var off = []string{"false", "0"}

var missingFeatures = []missingFeature{
	{[]string{"recurse"}, opGet | opDelete, off, "list the keys with GET /v1/kv?prefix=, and send one request for each"},
	{[]string{"recursive"}, opDelete, off, "list the keys with GET /v1/kv?prefix=, and send one request for each"},
	{[]string{"keys"}, opRead, off, "use GET /v1/kv?keys-only&prefix="},
	{[]string{"separator"}, opList, []string{""}, "a listing has every key with the prefix"},
	{[]string{"index"}, opRead, []string{"", "0"}, "use GET /v1/watch"},
	{[]string{"consistent"}, opRead, off, "send X-Write-Token to see an earlier write"},
	{
		[]string{"cas", "prevexist", "previndex", "prevvalue", "nx", "if-match", "if_match", "if-none-match", "if_none_match"},
		opWrite, nil, "use the header If-Match or If-None-Match, which checks only this daemon's copy",
	},
	{[]string{"acquire", "release"}, opStore, nil, "kv has no locks"},
	{[]string{"flags"}, opStore, []string{"0"}, "kv does not store flags"},
	{[]string{"value"}, opPut, nil, "send the value as the body"},
	{[]string{"append"}, opPut, off, "send the whole value"},
	{[]string{"after", "limit"}, opImport, nil, "an import writes every entry in the body"},
	{[]string{"dryrun", "dry-run", "dry_run"}, opWrite, off, "kv has no dry run"},
	{[]string{"dc"}, opRead | opWrite, []string{""}, "a cluster has only one set of keys"},
	{[]string{"ns", "partition"}, opRead | opWrite, []string{"", "default"}, "a cluster has only one set of keys"},
}

// writeOptions has the parameters that change the effect of a write, or seem to, with their common
// synonyms and misspellings. The names are in the form that plainName returns.
var writeOptions = []string{
	"ttl", "tll", "tlt", "xttl", "timetolive", "maxage", "lease", "ex", "px",
	"expire", "expires", "expiry", "expiration", "expirein", "expiresin", "expireat", "expiresat", "expirationttl",
	"confirm", "confirmed", "confirmations", "quorum", "replicas", "copies", "acks", "consistency",
	"prefix",
}

// checkSupported returns an error if r asks for something that the route would not do. Otherwise it
// returns the query string without the parts that isOwnMalformedPart matches.
func (rt Route) checkSupported(r *http.Request) (rawQuery string, err error) {
	if rt.Path == healthPath || rt.Path == readyPath { // a failed probe would take the daemon out of service
		return r.URL.RawQuery, nil
	}
	parts := slices.DeleteFunc(strings.Split(r.URL.RawQuery, "&"), rt.isOwnMalformedPart)
	rawQuery = strings.Join(parts, "&")
	query, err := url.ParseQuery(rawQuery)
	if err != nil {
		return "", fmt.Errorf("invalid query string: %w", err)
	}
	for _, name := range slices.Sorted(maps.Keys(query)) {
		if err := rt.checkParameter(name, query); err != nil {
			return "", err
		}
	}
	return rawQuery, rt.checkHeader(r.Header, query)
}

// isOwnMalformedPart reports whether a part of a query string is malformed, but hides no parameter
// that the route would use or refuse. Some clients separate parameters with semicolons.
func (rt Route) isOwnMalformedPart(part string) bool {
	if _, err := url.ParseQuery(part); err == nil {
		return false
	}
	for pair := range strings.SplitSeq(part, ";") {
		name, value, _ := strings.Cut(pair, "=")
		if decoded, err := url.QueryUnescape(name); err == nil {
			name = decoded
		}
		if rt.resemblesParameter(name) || rt.checkParameter(name, url.Values{name: {value}}) != nil {
			return false
		}
	}
	return true
}

// checkParameter returns an error if the named parameter of query asks for something that the route
// would not do.
func (rt Route) checkParameter(name string, query url.Values) error {
	if slices.Contains(rt.Parameters, name) {
		return nil
	}
	// A read changes nothing, so it is refused only for the exact spelling of a name.
	writes := rt.Method != http.MethodGet
	spelling := name
	if writes {
		spelling = strings.ToLower(name)
	}
	for _, f := range missingFeatures {
		applies := slices.Contains(f.names, spelling) && f.affects&rt.operation() != 0
		if applies && !f.isNeutral(query[name]) {
			return fmt.Errorf("the parameter %q is not supported: %s", name, f.advice)
		}
	}
	misleading := rt.resemblesParameter(name) || resemblesWriteOption(name)
	switch {
	case !writes, !misleading, isURLExpiry(name, query):
		return nil
	case len(rt.Parameters) == 0:
		return fmt.Errorf("unknown parameter %.64q: this route takes none", name)
	default:
		return fmt.Errorf("unknown parameter %.64q: want %s", name, strings.Join(rt.Parameters, " or "))
	}
}

// checkHeader returns an error if a header asks for something that the route would not do.
func (rt Route) checkHeader(h http.Header, query url.Values) error {
	op := rt.operation()
	stores := op&opStore != 0
	conditional := h["If-Match"] != nil || h["If-None-Match"] != nil
	switch {
	case stores && h.Get("Content-Range") != "":
		return errors.New("the Content-Range header is not supported: send the whole value")
	case stores && h.Get("X-TTL") != "" && !query.Has("ttl"):
		return errors.New("the X-TTL header is only for responses: use the ttl parameter of PUT")
	case op == opImport && conditional:
		return errors.New("the If-Match and If-None-Match headers are supported only for a single key")
	}
	return nil
}

// operation returns the route's operation on keys, or 0 if it has none.
func (rt Route) operation() operation { return operations[rt.Method+" "+rt.Path] }

// isNeutral reports whether all values ask for what kv always does.
func (f missingFeature) isNeutral(values []string) bool {
	return !slices.ContainsFunc(values, func(v string) bool { return !slices.Contains(f.neutral, v) })
}

// resemblesParameter reports whether name is a spelling of one of the route's parameters.
func (rt Route) resemblesParameter(name string) bool {
	name = plainName(name)
	return slices.ContainsFunc(rt.Parameters, func(p string) bool { return plainName(p) == name })
}

// resemblesWriteOption reports whether name looks like one of writeOptions. It allows a typo only
// in "confirm", because a typo in a shorter name could be another common word.
func resemblesWriteOption(name string) bool {
	name = plainName(name)
	ttlWithUnit := strings.HasPrefix(name, "ttl") // such as ttl_seconds
	return slices.Contains(writeOptions, name) || ttlWithUnit || withinOneTypo(name, "confirm")
}

// isURLExpiry reports whether name is the expiry time of a signed URL, which is meant for a proxy.
func isURLExpiry(name string, query url.Values) bool {
	signed := slices.ContainsFunc([]string{"Signature", "signature", "sig", "md5"}, query.Has)
	return signed && strings.EqualFold(name, "expires")
}

// plainName returns only the letters and digits of a parameter's name, in lower case. A client that
// encodes too much sends the value as part of the name, so plainName stops at an equals sign.
func plainName(name string) string {
	name, _, _ = strings.Cut(name, "=")
	return strings.Map(func(r rune) rune {
		if unicode.IsLetter(r) || unicode.IsDigit(r) {
			return unicode.ToLower(r)
		}
		return -1
	}, name)
}

// withinOneTypo reports whether a and b differ by at most one added, missing, or changed byte, or
// by the order of two adjacent bytes.
func withinOneTypo(a, b string) bool {
	for a != "" && b != "" && a[0] == b[0] {
		a, b = a[1:], b[1:]
	}
	for a != "" && b != "" && a[len(a)-1] == b[len(b)-1] {
		a, b = a[:len(a)-1], b[:len(b)-1]
	}
	if len(a) == 2 && len(b) == 2 {
		return a[0] == b[1] && a[1] == b[0]
	}
	return len(a) <= 1 && len(b) <= 1
}
