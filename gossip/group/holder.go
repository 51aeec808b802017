package group

import "context"

// A holder is a copy that has been synced. It can become synced by itself after a restart, and new members
// rely on it. This file decides when a copy becomes a holder, and when it stops being one.

// markHolder records that an acquired copy has been synced.
func (h *Host) markHolder(group string) error {
	if h.copyOf(group).stored {
		if err := h.storage.markHolder(group); err != nil {
			return err
		}
	}
	h.editCopy(group, func(c *localCopy) { c.holder = true })
	return nil
}

// isListedHolder reports whether the directory lists this node as a holder. A member must not leave before
// another one is listed, because a new member would assume that the group is new.
func (h *Host) isListedHolder(group string) bool {
	e, _ := h.directory.Get(keyOf(group, h.self.Name))
	return e.Holder
}

// demoteIfEmpty demotes a copy whose store is missing or has been emptied.
func (h *Host) demoteIfEmpty(group string) error {
	if !h.copyOf(group).stored {
		return nil
	}
	if ok, err := h.storage.isHolder(group); ok || err != nil {
		return err
	}
	return h.demote(group)
}

// demoteIfForgotten demotes a copy that was declared lost, if the group has continued without it.
func (h *Host) demoteIfForgotten(group string) error {
	if e, _ := h.directory.Get(keyOf(group, h.self.Name)); !e.Lost || h.directory.holders(group, h.self.Name, false) == nil {
		return nil
	}
	return h.demote(group)
}

// demote makes a stored copy wait for a holder at its next start. It does nothing if the copy is running.
func (h *Host) demote(group string) error {
	h.mu.Lock()
	c := h.copies[group]
	ok := c != nil && c.stored && c.group == nil
	if ok {
		c.holder = false
	}
	h.mu.Unlock()
	if !ok {
		return nil
	}
	return h.storage.unmarkHolder(group)
}

// rememberHolders saves the names of the other holders with a stored copy, if the parent does not store the
// directory. See relistHolders.
func (h *Host) rememberHolders(group string) {
	if h.parentIsStored || !h.copyOf(group).stored {
		return
	}
	nodes := h.directory.holders(group, h.self.Name, true)
	if nodes == nil && h.copyOf(group).holder { // the others may not have restarted yet
		return
	}
	if err := h.storage.savePeers(group, nodes); err != nil {
		h.cfg.Logger.Warn("group: cannot record the other holders", "group", group, "error", err)
	}
}

// relistHolders lists the remembered holders of the copies that lack their data, if the directory was lost
// in a restart of all parents. Such a copy would otherwise assume that its group is new.
func (h *Host) relistHolders(ctx context.Context) error {
	for _, group := range h.Stored() {
		if h.copyOf(group).holder || h.Members(group) != nil {
			continue
		}
		for _, node := range h.storage.peers(group) {
			if _, ok := h.directory.Get(keyOf(group, node)); ok {
				continue
			}
			if err := h.directory.Set(ctx, keyOf(group, node), entry{Holder: true, Stored: true}); err != nil {
				return err
			}
		}
	}
	return nil
}
