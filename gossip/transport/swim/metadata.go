package swim

import (
	"bytes"
	"fmt"
	"sync"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/transport"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/transport/swim/internal/meta"
)

// publisher holds the details in this node's metadata, and announces changes to them.
type publisher struct {
	list     *listRef
	announce sync.Mutex // memberlist's UpdateNode is not safe for concurrent use

	mu      sync.Mutex
	details meta.Details
}

// current returns the details to publish.
func (p *publisher) current() meta.Details {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.details
}

// update edits the details, and tells the other members if that changed them.
func (p *publisher) update(edit func(*meta.Details)) {
	p.mu.Lock()
	before := p.details.Encode()
	edit(&p.details)
	changed := !bytes.Equal(before, p.details.Encode())
	p.mu.Unlock()
	if changed {
		p.publish()
	}
}

// publish gossips the current metadata.
func (p *publisher) publish() {
	p.announce.Lock()
	defer p.announce.Unlock()
	_ = p.list.Load().UpdateNode(time.Nanosecond) // the error only says that it did not wait for the broadcast
}

// SetZone replaces Config.Zone. It implements [transport.Zoner]. Members that already know this node
// learn of the change by gossip, so prefer Config.Zone, which they learn together with the node.
func (t *Transport) SetZone(zone string) error {
	if err := checkZone(zone); err != nil {
		return err
	}
	t.mu.Lock()
	closing := t.closing
	if !closing {
		t.cfg.Zone = zone // for Rename
	}
	t.mu.Unlock()
	if closing {
		return transport.ErrClosed
	}
	t.roster.SetZone(zone)
	t.publisher.update(func(d *meta.Details) { d.Zone = zone })
	return nil
}

func checkZone(zone string) error {
	if len(zone) > transport.MaxZone {
		return fmt.Errorf("swim: Zone is %d bytes long, must be at most %d", len(zone), transport.MaxZone)
	}
	return nil
}
