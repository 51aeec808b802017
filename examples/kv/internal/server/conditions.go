package server

import (
	"bytes"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strings"

	"github.com/insecure-scuttlebutt/scuttlebutt/model"
)

var (
	errCondition = errors.New("the If-Match or If-None-Match precondition failed")
	errChanged   = errors.New("the value was changed concurrently")
)

// conditions are the preconditions of a request (RFC 9110, section 13). Conditions on dates are
// ignored, because values have no modification date.
type conditions struct {
	match     *tagSet // If-Match; nil if absent
	noneMatch *tagSet // If-None-Match; nil if absent
}

// tagSet is the value of a condition: either * or a list of entity tags.
type tagSet struct {
	any  bool
	list []entityTag
}

type entityTag struct {
	text string // quotes included
	weak bool
}

// etagOf returns the entity tag of a value. It depends only on the value, so it is the same on all
// daemons.
func etagOf(value []byte) string {
	sum := sha256.Sum256(value)
	return `"` + hex.EncodeToString(sum[:16]) + `"`
}

func parseConditions(r *http.Request) (c conditions, err error) {
	if c.match, err = parseTags(r.Header, "If-Match"); err == nil {
		c.noneMatch, err = parseTags(r.Header, "If-None-Match")
	}
	return c, err
}

// present reports whether the request has any condition.
func (c *conditions) present() bool { return c.match != nil || c.noneMatch != nil }

// check evaluates the conditions for a value, which exists if ok is true, and returns the status
// for a GET. A write may proceed only if that is 200.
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

// write calls f to write a key if the conditions hold, and retries if the value changes in the
// meantime. f must make its write conditional on unchanged. The node is locked while unchanged
// runs, so it only compares bytes, and hashing happens beforehand.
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

// matches reports whether a value, which exists if ok is true, has a tag in the set. Weak tags
// count only if weak is true.
func (t *tagSet) matches(value []byte, ok, weak bool) bool {
	if !ok || t.any {
		return ok
	}
	tag := etagOf(value)
	return slices.ContainsFunc(t.list, func(o entityTag) bool { return o.text == tag && (weak || !o.weak) })
}

// parseTags parses a header field. It returns nil if the field is absent.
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

// cutTag splits the first entity tag off a comma-separated list.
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
