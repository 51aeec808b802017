package main

import (
	"bytes"
	"encoding/base64"
	"encoding/json"
	"iter"
	"net/http"
	"net/url"
)

// list answers with the keys that begin with prefix: all of them, or, with limit,
// so many in their order, those after the key after. If there are more, the header
// X-Next-After is the last key that is there, percent-encoded: what after must be
// for the next page, whose whole path is in the header Link.
func (a *handler) list(w http.ResponseWriter, r *http.Request) {
	query, err := parseQuery(r, "prefix", "after", "limit")
	limit := 0
	if err == nil {
		limit, err = parseLimit(query)
	}
	switch {
	case err != nil:
		fail(w, http.StatusBadRequest, err.Error())
		return
	case !a.awaitCatchUp(w, r):
		return
	case !a.lists.tryAcquire(1):
		writeUnavailable(w, busyRetry, tooManyLists)
		return
	}
	defer a.lists.release(1)
	prefix, after := query.Get("prefix"), query.Get("after")
	if limit == 0 {
		writeList(w, func(yield func(string, []byte) bool) {
			for key, value := range a.keys.Prefix(prefix) {
				if key > after && !yield(key, value) { // no key is empty
					return
				}
			}
		})
		return
	}
	var page []string // without values, which may be large
	for key := range a.keys.From(prefix, after) {
		if key <= after {
			continue
		}
		if len(page) == limit {
			last := page[limit-1]
			query.Set("after", last)
			w.Header().Set("X-Next-After", url.QueryEscape(last))
			w.Header().Set("Link", "</v1/kv?"+query.Encode()+`>; rel="next"`)
			break
		}
		page = append(page, key)
	}
	writeList(w, func(yield func(string, []byte) bool) {
		for _, key := range page {
			if value, ok := a.keys.Get(key); ok && !yield(key, value) { // or it was deleted just now
				return
			}
		}
	})
}

// writeList answers with keys and values as they come: a long list is nowhere in memory as
// a whole.
func writeList(w http.ResponseWriter, entries iter.Seq2[string, []byte]) {
	w.Header().Set("Content-Type", "application/json")
	var text bytes.Buffer
	keys := json.NewEncoder(&text)
	keys.SetEscapeHTML(false)
	text.WriteByte('{')
	for key, value := range entries {
		if err := keys.Encode(key); err != nil {
			panic(err) // strings have an encoding
		}
		text.Truncate(text.Len() - 1) // the end of the line
		text.WriteString(`:"`)
		text.Write(base64.StdEncoding.AppendEncode(text.AvailableBuffer(), value))
		text.WriteByte('"')
		if _, err := w.Write(text.Bytes()); err != nil {
			return // the client has gone
		}
		text.Reset()
		text.WriteByte(',')
	}
	if text.Bytes()[0] == ',' {
		text.Reset()
	}
	text.WriteString("}\n")
	_, _ = w.Write(text.Bytes()) // all that can fail is the client
}
