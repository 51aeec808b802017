//go:build long

package random

import (
	"context"
	"errors"
	"fmt"
	"net"
	"path/filepath"
	"sync/atomic"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/internal/tests/fixture"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/transport/memnet"
	"github.com/insecure-scuttlebutt/scuttlebutt/model"
)

// visitTimeout bounds a Sync without Live.
const visitTimeout = time.Minute

// A device has a directory, and syncs with the servers over streams, as in gossip/docs/streams.md.
type device struct {
	side
	name       string
	node       *gossip.Node // nil while it is switched off
	data       *model.Map[string]
	table      table
	isStopping bool
	hangUp     context.CancelFunc // ends its stream; nil without one
	isInSync   atomic.Bool        // its stream has completed the initial exchange
	err        error              // the result of its latest stream
}

func (dev *device) isRunning() bool { return dev.node != nil && !dev.isStopping }

// refresh limits a device to the rows that exist now, unless it is away.
func (dev *device) refresh() {
	if dev.hangUp != nil && dev.isInSync.Load() {
		dev.rows = nil
		dev.learn(dev.table)
	}
}

func (d *deployment) addDevice() *device {
	d.deviceCount++
	dev := &device{name: fmt.Sprint("d", d.deviceCount)}
	d.devices = append(d.devices, dev)
	return dev
}

// switchOn starts a device, unless it is running.
func (d *deployment) switchOn(dev *device) {
	if dev.node != nil {
		return
	}

	d.history.notef("%s starts", dev.name)
	endpoint, err := memnet.New(memnet.Config{}).Join(dev.name)
	fixture.Must(d.t, err)
	dev.node, err = gossip.Start(d.t.Context(), gossip.Config{Name: dev.name, Dir: filepath.Join(d.dir, dev.name), Transport: endpoint})
	fixture.Must(d.t, err)
	dev.data = new(model.Map[string])
	fixture.Must(d.t, dev.node.Attach("data", dev.data))
	dev.table = make(table, d.spaces)
	fixture.Must(d.t, dev.table.attachTo(dev.node))
}

// switchOff stops a device, with Leave or as in a power failure. Its stream may still be open.
func (d *deployment) switchOff(dev *device, leaves bool) {
	if dev.node == nil {
		return
	}

	d.history.notef("%s stops (with Leave: %t)", dev.name, leaves)
	dev.isStopping = true
	err := d.call(leaveTimeout, func(ctx context.Context) error {
		if leaves {
			return dev.node.Leave(ctx)
		}
		return fixture.Crash(dev.node)
	})
	if err != nil {
		d.oracle.failf(failedCall, "stopping %s: %v", dev.name, err)
	}
	d.disconnect(dev)
	dev.node = nil
	dev.isStopping = false
}

// connect opens a stream between a device and a server, and does not wait for it.
func (d *deployment) connect(dev *device, s *server, isLive bool) {
	here, there := net.Pipe()
	d.connectOver(here, there, dev, s, isLive)
}

// connectOver is like connect, but takes the device's and the server's end of the link.
func (d *deployment) connectOver(here, there net.Conn, dev *device, s *server, isLive bool) {
	d.disconnect(dev)
	d.switchOn(dev)
	d.history.notef("%s syncs with %s (live: %t)", dev.name, s, isLive)
	ctx, cancel := context.WithCancel(d.t.Context())
	dev.hangUp = cancel
	dev.isInSync.Store(false)

	node := dev.node
	inSync := func() { dev.isInSync.Store(true) }
	d.background(func() func() {
		served := make(chan error)
		go func() { served <- s.node.Sync(ctx, there, gossip.SyncConfig{Live: isLive, Client: true}) }()
		err := node.Sync(ctx, here, gossip.SyncConfig{Live: isLive, InSync: inSync})
		err = errors.Join(err, <-served)
		cancel()
		return func() {
			d.history.notef("the stream of %s ends: %v", dev.name, err)
			dev.refresh()
			dev.hangUp = nil
			dev.err = err
		}
	})
}

// disconnect ends the stream of a device, if it has one.
func (d *deployment) disconnect(dev *device) {
	if dev.hangUp == nil {
		return
	}

	dev.hangUp()
	if !d.waitUntil(callTimeout, func() bool { return dev.hangUp == nil }) {
		d.t.Fatalf("Sync of %s does not return after its context has ended", dev.name)
	}
}

// visit syncs a device with a server once, and returns the errors of both ends.
func (d *deployment) visit(dev *device, s *server) error {
	d.connect(dev, s, false)
	d.awaitVisit(dev)
	return dev.err
}

// awaitVisit waits for the end of a device's stream, and ends it after visitTimeout.
func (d *deployment) awaitVisit(dev *device) {
	d.waitUntil(visitTimeout, func() bool { return dev.hangUp == nil })
	d.disconnect(dev)
}
