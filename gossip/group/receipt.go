package group

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"net"
	"sync"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip"
)

// receiptService is the name under which a leaving member asks the others to store their copies.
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

// receipts requests receipts from other nodes, and answers their requests.
type receipts struct {
	node     *gossip.Node
	listener net.Listener
	stop     context.CancelFunc
	calls    sync.WaitGroup
}

func newReceipts(node *gossip.Node, issue issuer) (*receipts, error) {
	listener, err := node.Listen(receiptService)
	if err != nil {
		return nil, err
	}
	ctx, stop := context.WithCancel(context.Background())
	r := &receipts{node: node, listener: listener, stop: stop}
	r.calls.Go(func() {
		for call, err := listener.Accept(); err == nil; call, err = listener.Accept() {
			r.calls.Go(func() { answer(ctx, call, issue) })
		}
	})
	return r, nil
}

func (r *receipts) close() {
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

// collect requests a receipt from each member in runs, which maps node names to run IDs. It returns nil if
// all of them have flushed their copies, and at least one keeps its copy.
func (r *receipts) collect(ctx context.Context, group string, runs map[string]uint64) error {
	isKept := false
	for node, run := range runs { // one at a time, because many groups may be leaving
		switch got, err := r.request(ctx, node, group, run); {
		case err != nil:
			return fmt.Errorf("asking member %q to store the data: %w", node, err)
		case got == notStored:
			return fmt.Errorf("member %q cannot write to its disk", node)
		case got == kept:
			isKept = true
		case got != flushed:
			return fmt.Errorf("member %q is not running the group", node)
		}
	}
	if !isKept {
		// If the directory listed no holder, a new member would assume that the group is new.
		return errors.New("no remaining member has the group's data")
	}
	return nil
}

func (r *receipts) request(ctx context.Context, node, group string, run uint64) (receipt, error) {
	ctx, cancel := context.WithTimeout(ctx, receiptTimeout)
	defer cancel()
	call, err := r.node.Dial(ctx, node, receiptService)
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
	switch {
	case g == nil || g.run != run || !g.admit(caller):
		return notRunning
	case g.Flush(ctx) != nil && g.Err() == nil:
		return notStored
	case g.Err() != nil:
		return notRunning
	}
	if e, _ := h.directory.Get(keyOf(group, h.self.Name)); e.Holder && !g.leaving.Load() {
		return kept
	}
	return flushed
}
