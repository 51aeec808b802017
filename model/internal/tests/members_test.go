package tests

import (
	"github.com/insecure-scuttlebutt/scuttlebutt/clock"
	"github.com/insecure-scuttlebutt/scuttlebutt/model"
	"github.com/insecure-scuttlebutt/scuttlebutt/model/internal/testhost"
)

// memberHost is a model.MemberHost.
type memberHost struct {
	*testhost.Host
	standing map[string]model.Standing // nodes without an entry are present
	first    bool
}

// attachMember binds h to a new memberHost that is not the first member.
func attachMember(h model.Handle) *memberHost {
	n := &memberHost{Host: testhost.New(h), standing: map[string]model.Standing{}}
	if err := h.Bind(n); err != nil {
		panic(err)
	}
	return n
}

func (h *memberHost) Standing(node string, _ clock.Timestamp) model.Standing { return h.standing[node] }

func (h *memberHost) First() bool { return h.first }

// setStanding changes the standing of node and notifies the watches.
func (h *memberHost) setStanding(node string, s model.Standing) {
	h.Mu.Lock()
	defer h.Mu.Unlock()
	h.standing[node] = s
	for _, w := range h.Watches {
		if m, ok := w.(model.MemberWatcher); ok {
			m.NoteMember(node)
		}
	}
}
