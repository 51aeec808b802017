package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net"
	"net/http"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/collectors"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip"
	"github.com/insecure-scuttlebutt/scuttlebutt/model"
)

// How long things may take.
const (
	drainTimeout = 2 * time.Second // requests under way when the daemon ends
	leaveTimeout = 3 * time.Second // handing over the newest updates and saying goodbye
)

// space is the space that holds the keys.
const space = "kv"

// daemon is a gossip node with an HTTP server in front of it.
type daemon struct {
	node   *gossip.Node
	listen net.Listener
	server *http.Server
	log    *slog.Logger
	keys   *keyFile
}

// start opens both ports and joins. The HTTP port comes first: a daemon that
// cannot serve does not bother the cluster.
func start(ctx context.Context, o options, logs io.Writer) (*daemon, error) {
	log := slog.New(slog.NewTextHandler(logs, &slog.HandlerOptions{Level: o.level}))
	var secrets *keyFile
	if o.keyFile != "" {
		var err error
		if secrets, o.keys, err = openKeyFile(o.keyFile); err != nil {
			return nil, err
		}
	}
	warnOpen(o, log)
	nodes, https, err := o.tls.protect(log)
	if err != nil {
		return nil, err
	}
	clients, err := openAccess(o.access, o.tls.ca != "", log)
	if err != nil {
		return nil, err
	}
	listen, err := net.Listen("tcp", o.http)
	if err != nil {
		return nil, fmt.Errorf("http: %w", err)
	}
	registry := prometheus.NewRegistry()
	registry.MustRegister(
		collectors.NewGoCollector(),
		collectors.NewProcessCollector(collectors.ProcessCollectorOpts{}),
	)
	cfg := gossip.Config{
		Name:           o.name,
		Cluster:        o.cluster,
		Bind:           o.bind,
		Advertise:      o.advertise,
		Join:           o.join,
		JoinTimeout:    o.joinWait,
		Keys:           o.keys,
		TLS:            nodes,
		Flow:           o.flow,
		RemoveAfter:    o.remove,
		ReportInterval: o.report,
		Dir:            o.data,
		Sync:           o.sync,
		Refill:         o.refill,
		Logger:         log,
		Metrics:        registry,
	}
	if o.restore != "" {
		if err := restore(ctx, cfg, o.restore); err != nil {
			listen.Close()
			return nil, err
		}
	}
	node, err := gossip.Start(ctx, cfg)
	if err != nil {
		listen.Close()
		if errors.Is(err, gossip.ErrDamaged) {
			err = fmt.Errorf("%w: start with -refill to set the damaged files aside and fetch the keys from other daemons", err)
		}
		return nil, err
	}
	keys := new(model.Map[[]byte])
	if err := node.AttachWith(space, keys, gossip.SpaceConfig{MaxKeys: o.maxKeys, MaxBytes: o.maxBytes}); err != nil {
		listen.Close()
		return nil, cmp.Or(err, node.Close())
	}
	api := newAPI(node, keys, registry, log, o.heartbeat)
	d := &daemon{
		node:   node,
		listen: &counted{Listener: listen, most: maxConns},
		log:    log,
		keys:   secrets,
		server: &http.Server{
			Handler:           refuseExcess(clients.guard(api)),
			TLSConfig:         https,
			ConnContext:       connContext,
			ReadHeaderTimeout: headerWait,
			ReadTimeout:       requestWait,
			WriteTimeout:      answerWait,
			IdleTimeout:       idleWait,
			MaxHeaderBytes:    maxHeader,
			ErrorLog:          slog.NewLogLogger(log.Handler(), slog.LevelWarn),
		},
	}
	d.server.RegisterOnShutdown(api.end) // streams would keep it from ending
	return d, nil
}

func (d *daemon) gossipAddr() string { return d.node.Status().Addr }

func (d *daemon) httpAddr() string { return d.listen.Addr().String() }

// serve answers requests until ctx is done, then ends in order: requests under
// way first, so that Leave hands over what they wrote. An error says why the
// daemon cannot go on.
func (d *daemon) serve(ctx context.Context) error {
	go d.keys.follow(ctx, d.node, d.log)
	failed := make(chan error, 1)
	go func() {
		if d.server.TLSConfig != nil {
			failed <- d.server.ServeTLS(d.listen, "", "")
			return
		}
		failed <- d.server.Serve(d.listen)
	}()
	select {
	case err := <-failed:
		return cmp.Or(fmt.Errorf("http: %w", err), d.node.Close())
	case <-d.node.Done(): // by itself: it turned out that its name is taken, say
		return cmp.Or(d.node.Err(), d.server.Close())
	case <-ctx.Done():
	}
	d.log.Info("leaving", "name", d.node.Status().Self.Node)

	drain, cancel := context.WithTimeout(context.Background(), drainTimeout)
	defer cancel()
	if err := d.server.Shutdown(drain); err != nil {
		d.log.Warn("shutdown timed out; in-flight requests were cut off", "err", err)
		_ = d.server.Close() // closes the listener again
	}
	if err := <-failed; !errors.Is(err, http.ErrServerClosed) {
		d.log.Warn("HTTP server stopped unexpectedly", "err", err)
	}

	leave, cancel := context.WithTimeout(context.Background(), leaveTimeout)
	defer cancel()
	switch err := d.node.Leave(leave); {
	case errors.Is(err, gossip.ErrNotHandedOver):
		return err
	case err != nil && !errors.Is(err, gossip.ErrClosed):
		d.log.Warn("could not leave the cluster gracefully", "err", err)
	}
	return nil
}
