package core

import "strings"

// LimitError returns an error that names the limits that keep data from the node, or nil if there
// are none. It wraps ErrStalled.
func LimitError(limits []string) error {
	if len(limits) == 0 {
		return nil
	}
	return StallError("the cluster exceeds the limit on " + strings.Join(limits, " and "))
}

// A StallError explains why a node cannot get its cluster's data. It wraps ErrStalled, but omits
// its text, which is about deleted keys.
type StallError string

func (e StallError) Error() string { return "gossip: this node's catch-up has stalled: " + string(e) }

func (StallError) Unwrap() error { return ErrStalled }
