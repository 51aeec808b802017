package main

import (
	"bytes"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"net/http"
	"strings"

	"github.com/insecure-scuttlebutt/scuttlebutt/model"
)

var (
	errCondition = errors.New("the If-Match or If-None-Match precondition failed")
	errChanged   = errors.New("the value was changed concurrently")
)

// conditions are what a request wants the value of its key to be (RFC 9110, section 13).
// Those on dates do not apply: a value has no date.
type conditions struct {
	match     *tagSet // nil: there is no If-Match
	noneMatch *tagSet // nil: there is no If-None-Match
}

// tagSet are the entity tags of a condition, or all there may be.
type tagSet struct {
	any  bool
	list []entityTag
}

type entityTag struct {
	text string // quotes included
	weak bool
}

// etagOf returns the entity tag of a value. It depends on nothing else: values that are
// equal have the same, at all daemons.
func etagOf(value []byte) string {
	sum := sha256.Sum256(value)
	return `"` + hex.EncodeToString(sum[:16]) + `"`
}

// parseConditions returns the conditions of a request.
func parseConditions(r *http.Request) (c conditions, err error) {
	if c.match, err = parseTags(r.Header, "If-Match"); err == nil {
		c.noneMatch, err = parseTags(r.Header, "If-None-Match")
	}
	return c, err
}

// present reports whether there are conditions.
func (c *conditions) present() bool { return c.match != nil || c.noneMatch != nil }

// check returns the status of the answer to a GET of a value, which exists if ok, 200 if
// all conditions hold. Any other status says that a write must not be done.
func (c *conditions) check(value []byte, ok bool) int {
	switch {
	case c.match != nil && !c.match.matches(value, ok, false):
		return http.StatusPreconditionFailed
	case c.noneMatch != nil && c.noneMatch.matches(value, ok, true):
		return http.StatusNotModified
	default:
		return http.StatusOK
	}
}

// write does a write to a key if the conditions hold: f has to do it, unless the function
// that it is given finds something wrong. The node waits for that function, so it does not
// compute tags.
func (c *conditions) write(keys *model.Map[[]byte], key string, f func(unchanged func([]byte, bool) error) error) error {
	for {
		value, exists := keys.Get(key)
		if c.check(value, exists) != http.StatusOK {
			return errCondition
		}
		err := f(func(now []byte, ok bool) error {
			if ok != exists || !bytes.Equal(now, value) {
				return errChanged
			}
			return nil
		})
		if !errors.Is(err, errChanged) {
			return err
		}
	}
}

// matches reports whether a value, which exists if ok, has one of the tags. A weak one is not
// enough for a write that builds on a value.
func (t *tagSet) matches(value []byte, ok, weak bool) bool {
	if !ok || t.any {
		return ok
	}
	tag := etagOf(value)
	for _, o := range t.list {
		if o.text == tag && (weak || !o.weak) {
			return true
		}
	}
	return false
}

// parseTags returns the tags in a header field, nil if the request does not have it.
func parseTags(h http.Header, field string) (*tagSet, error) {
	lines, ok := h[field]
	if !ok {
		return nil, nil
	}
	all := strings.Trim(strings.Join(lines, ","), ", \t")
	if all == "*" {
		return &tagSet{any: true}, nil
	}
	t := new(tagSet)
	for rest := all; rest != ""; {
		tag, after, ok := cutTag(rest)
		if !ok {
			return nil, fmt.Errorf("%s: want * or entity tags in quotes, got %q", field, all)
		}
		t.list = append(t.list, tag)
		rest = strings.TrimLeft(after, ", \t")
	}
	if len(t.list) == 0 {
		return nil, fmt.Errorf("%s: the header is empty; want * or entity tags in quotes", field)
	}
	return t, nil
}

// cutTag cuts the first entity tag off a list, which goes on with a comma if at all.
func cutTag(s string) (tag entityTag, rest string, ok bool) {
	s, tag.weak = strings.CutPrefix(s, "W/")
	if !strings.HasPrefix(s, `"`) {
		return tag, "", false
	}
	end := strings.IndexByte(s[1:], '"') + 2
	if end < 2 {
		return tag, "", false
	}
	tag.text, rest = s[:end], strings.TrimLeft(s[end:], " \t")
	return tag, rest, rest == "" || rest[0] == ','
}
