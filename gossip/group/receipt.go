package group

import (
	"context"
	"encoding/binary"
	"fmt"
	"io"
	"net"
	"sync"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/internal/node/parts"
)

// receiptService is the name under which a leaving member asks another to store its copy, if one of them
// runs release 0.4. Later releases ask within the group, which also reaches a member that cannot be dialed.
//
// A request consists of the ID of the run that must answer (8 bytes), the length of the group's name (1 byte),
// and the name. The response is a receipt (1 byte).
const receiptService = "scuttlebutt.groups.store"

// receiptTimeout limits one request for a receipt.
const receiptTimeout = 10 * time.Second

// A receipt tells a leaving member what another member has done with its copy.
type receipt byte

const (
	notRunning receipt = iota // the run has ended, or does not admit the caller
	notStored                 // the disk has failed
	flushed                   // the copy is as durable as it can be
	kept                      // in addition, the member is a listed holder, and is not leaving
)

// An issuer returns this node's receipt for one run of a group.
type issuer func(ctx context.Context, caller, group string, run uint64) receipt

// A receiptServer answers requests for receipts.
type receiptServer struct {
	listener net.Listener
	stop     context.CancelFunc
	calls    sync.WaitGroup
}

func newReceiptServer(node parts.Node, issue issuer) (*receiptServer, error) {
	listener, err := node.Listen(receiptService)
	if err != nil {
		return nil, err
	}
	ctx, stop := context.WithCancel(context.Background())
	r := &receiptServer{listener: listener, stop: stop}
	r.calls.Go(func() {
		for call, err := listener.Accept(); err == nil; call, err = listener.Accept() {
			r.calls.Go(func() { answer(ctx, call, issue) })
		}
	})
	return r, nil
}

func (r *receiptServer) close() {
	r.stop()
	_ = r.listener.Close() // it cannot fail
	r.calls.Wait()
}

// answer serves one request.
func answer(ctx context.Context, call net.Conn, issue issuer) {
	ctx, cancel := context.WithTimeout(ctx, receiptTimeout)
	defer cancel()
	defer call.Close()
	defer context.AfterFunc(ctx, func() { _ = call.Close() })()
	var head [9]byte
	if _, err := io.ReadFull(call, head[:]); err != nil {
		return
	}
	group := make([]byte, head[8])
	if _, err := io.ReadFull(call, group); err != nil {
		return
	}
	r := issue(ctx, call.RemoteAddr().String(), string(group), binary.BigEndian.Uint64(head[:]))
	_, _ = call.Write([]byte{byte(r)}) // if this fails, the caller asks again
}

// askReceipt returns nil if a member has flushed its copy, and keeps it.
func (g *Group) askReceipt(ctx context.Context, member string, onDisk bool) error {
	e, _ := g.host.directory.Get(keyOf(g.name, member))
	if onDisk && !e.Stored {
		return fmt.Errorf("member %q keeps the data only in memory", member)
	}
	switch got, err := requestReceipt(ctx, g.host.node, member, g.name, e.Run); {
	case err != nil:
		return fmt.Errorf("asking member %q to store the data: %w", member, err)
	case got == notStored:
		return fmt.Errorf("member %q cannot write to its disk", member)
	case got != kept:
		return fmt.Errorf("member %q is leaving, or is not synced", member)
	}
	return nil
}

func requestReceipt(ctx context.Context, node *gossip.Node, member, group string, run uint64) (receipt, error) {
	ctx, cancel := context.WithTimeout(ctx, receiptTimeout)
	defer cancel()
	call, err := node.Dial(ctx, member, receiptService)
	if err != nil {
		return 0, err
	}
	defer call.Close()
	defer context.AfterFunc(ctx, func() { _ = call.Close() })()
	if _, err := call.Write(append(append(binary.BigEndian.AppendUint64(nil, run), byte(len(group))), group...)); err != nil {
		return 0, err
	}
	var b [1]byte
	_, err = io.ReadFull(call, b[:])
	return receipt(b[0]), err
}

// issueReceipt is the host's issuer.
func (h *Host) issueReceipt(ctx context.Context, caller, group string, run uint64) receipt {
	g := h.Group(group)
	if g == nil || g.run != run || !g.admit(caller) {
		return notRunning
	}
	err := g.Flush(ctx)
	switch {
	case err != nil && g.Err() == nil:
		return notStored
	case g.Err() != nil:
		return notRunning
	case h.isListedHolder(group) && parts.Of(g.Node).Available() == nil:
		return kept
	}
	return flushed
}
