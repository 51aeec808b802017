package main

import (
	"bytes"
	"encoding/base64"
	"encoding/json"
	"iter"
	"net/http"
	"net/url"
)

// list responds with the keys that begin with the prefix parameter and sort after the after
// parameter. With limit, it returns one page. If more keys follow, the X-Next-After header has the
// percent-encoded value of after for the next page, and the Link header has that page's path.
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
				if key > after && !yield(key, value) { // keys are never empty, so all of them pass without after
					return
				}
			}
		})
		return
	}
	var page []string // only keys, because values may be large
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
			if value, ok := a.keys.Get(key); ok && !yield(key, value) { // it may have been deleted since
				return
			}
		}
	})
}

// writeList streams entries as a JSON object, so that a long listing is never in memory as a whole.
func writeList(w http.ResponseWriter, entries iter.Seq2[string, []byte]) {
	w.Header().Set("Content-Type", "application/json")
	var text bytes.Buffer
	keys := json.NewEncoder(&text)
	keys.SetEscapeHTML(false)
	text.WriteByte('{')
	for key, value := range entries {
		if err := keys.Encode(key); err != nil {
			panic(err) // encoding a string cannot fail
		}
		text.Truncate(text.Len() - 1) // remove the encoder's newline
		text.WriteString(`:"`)
		text.Write(base64.StdEncoding.AppendEncode(text.AvailableBuffer(), value))
		text.WriteByte('"')
		if _, err := w.Write(text.Bytes()); err != nil {
			return // the client disconnected
		}
		text.Reset()
		text.WriteByte(',')
	}
	if text.Bytes()[0] == ',' {
		text.Reset()
	}
	text.WriteString("}\n")
	_, _ = w.Write(text.Bytes()) // fails only if the client disconnected
}
