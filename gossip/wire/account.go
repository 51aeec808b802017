package wire

import (
	"slices"

	"github.com/insecure-scuttlebutt/scuttlebutt/clock"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/message"
)

// An account follows the exceptions, after two entries that name the sender with version 0. Release
// 0.14 would refuse a new field. It reads these entries as horizons, which have no effect because
// they are within the sender's vector.

// joinAccount returns the entries of the exceptions field.
func joinAccount(m *message.Message) []clock.Entry {
	if m.Account == nil {
		return m.Exceptions
	}
	mark := clock.Entry{Replica: m.From}
	return slices.Concat(m.Exceptions, []clock.Entry{mark, mark}, m.Account.Below)
}

// splitAccount moves the account, if there is one, out of m.Exceptions. It searches backward,
// because the only exception can look like a mark.
func splitAccount(m *message.Message) {
	mark := clock.Entry{Replica: m.From}
	all := m.Exceptions
	for i := len(all) - 2; i >= 0; i-- {
		if all[i] == mark && all[i+1] == mark {
			m.Account = &message.Account{Below: all[i+2:]}
			m.Exceptions = all[:i:i]
			return
		}
	}
}
