package debug

import (
	"bytes"
	"encoding/base64"
	"encoding/json"
	"fmt"
	"iter"
	"math"
	"net/http"
	"strconv"
	"strings"
	"unicode/utf8"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/internal/util/contents"
	"github.com/insecure-scuttlebutt/scuttlebutt/model"
)

// defaultLimit is the default of the query parameter limit.
const defaultLimit = 1000

func serveSpace(n *gossip.Node, w http.ResponseWriter, r *http.Request) {
	limit, err := positiveParam(r, "limit", defaultLimit)
	if err != nil {
		writeError(w, http.StatusBadRequest, err.Error())
		return
	}
	cut, err := positiveParam(r, "cut", math.MaxInt)
	if err != nil {
		writeError(w, http.StatusBadRequest, err.Error())
		return
	}
	h := n.Model(r.PathValue("name"))
	if h == nil {
		writeError(w, http.StatusNotFound, "no model is attached to this space")
		return
	}
	list, ok := h.(model.Lister)
	if !ok {
		writeError(w, http.StatusNotImplemented, fmt.Sprintf("cannot list a %T: it does not implement model.Lister", h))
		return
	}
	kind, _ := h.(model.Typed)
	writeOf := func(contents.Entry) string { return "" }
	if r.FormValue("writers") == "true" {
		writeOf = writerFields(n, r.PathValue("name"), kind, r.FormValue("prefix"))
	}

	// One entry beyond the limit shows whether there are more. Each element takes at least a byte,
	// so no more than cut of them can be shown.
	query := contents.Query{Prefix: r.FormValue("prefix"), Expected: min(limit, math.MaxInt-1) + 1, MaxElems: cut}
	setHeaders(w)
	writeEntries(w, kind, contents.Search(list, query), limit, func(e contents.Entry) string {
		shown := fmt.Sprintf(`"name":%s,%s`, encode(e.Name), valueFields(e.Value, cut))
		if !utf8.ValidString(e.Name) { // JSON has replaced some of its bytes
			shown += fmt.Sprintf(`,"name_base64":"%s"`, base64.StdEncoding.EncodeToString([]byte(e.Name)))
		}
		return shown + writeOf(e)
	})
}

// valueFields returns the JSON members that show a value. A string or []byte that is not valid UTF-8 is
// shown in base64, and marked as such.
func valueFields(value any, cut int) string {
	if text, ok := value.(string); ok {
		value = []byte(text)
	}
	fields := fmt.Sprintf(`"value":%s`, truncate(encode(value), cut))
	if b, ok := value.([]byte); ok && !utf8.Valid(b) {
		fields += `,"encoding":"base64"`
	}
	return fields
}

// positiveParam returns a query parameter that must be a positive integer, or fallback if it is
// absent.
func positiveParam(r *http.Request, name string, fallback int) (int, error) {
	text := r.FormValue(name)
	if text == "" {
		return fallback, nil
	}
	n, err := strconv.Atoi(text)
	if err != nil || n < 1 {
		return 0, fmt.Errorf("%s: want a number above 0, got %q", name, text)
	}
	return n, nil
}

// truncate returns a JSON value unchanged if it has at most limit bytes. Otherwise it returns the
// beginning of the value as a JSON string.
func truncate(value []byte, limit int) []byte {
	if len(value) <= limit {
		return value
	}
	begin := string(value[:limit])
	var text string
	if json.Unmarshal(value, &text) == nil {
		begin = text[:min(len(text), limit)]
	}
	return encode(strings.ToValidUTF8(begin, "") + " …")
}

// writeEntries streams the entries, so that a long response is never held in memory. fields returns
// the JSON members of one entry.
func writeEntries(w http.ResponseWriter, kind model.Typed, entries iter.Seq[contents.Entry], limit int, fields func(contents.Entry) string) {
	name := ""
	if kind != nil {
		name = kind.Type()
	}
	fmt.Fprintf(w, `{"type":%s,"entries":[`, encode(name))
	written, more := 0, false
	for e := range entries {
		more = written == limit
		if more {
			break
		}
		if written > 0 {
			fmt.Fprint(w, ",")
		}
		written++
		if _, err := fmt.Fprintf(w, "{%s}", fields(e)); err != nil {
			return // the client has disconnected
		}
	}
	fmt.Fprintf(w, "],\"more\":%v}\n", more)
}

// encode returns v as JSON. An error or a []byte of valid UTF-8 becomes a string. So does a value
// that JSON cannot express, such as NaN or a map with struct keys, formatted as by package fmt.
func encode(v any) []byte {
	switch value := v.(type) {
	case error:
		v = "error: " + value.Error()
	case []byte:
		if utf8.Valid(value) { // otherwise it is encoded in base64
			v = string(value)
		}
	}
	var b bytes.Buffer
	e := json.NewEncoder(&b)
	e.SetEscapeHTML(false)
	if err := e.Encode(v); err != nil {
		return encode(fmt.Sprintf("%+v", v))
	}
	return bytes.TrimSuffix(b.Bytes(), []byte("\n"))
}
