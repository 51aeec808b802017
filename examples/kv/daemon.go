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

// shutdownTimeout is the time that requests in flight get to finish when the daemon shuts down.
const shutdownTimeout = 2 * time.Second

// space is the name of the gossip space that holds the keys.
const space = "kv"

// daemon is a gossip node with an HTTP server in front of it.
type daemon struct {
	node        *gossip.Node
	listener    net.Listener
	server      *http.Server
	log         *slog.Logger
	keyReloader *keyReloader // nil without -key-file

	leaveTimeout time.Duration // limits the handoff; 0 means no limit
}

// start opens both ports and joins the cluster. It opens the HTTP port first, so that a daemon that
// cannot serve never joins.
func start(ctx context.Context, o options, logs io.Writer) (*daemon, error) {
	log := slog.New(slog.NewTextHandler(logs, &slog.HandlerOptions{Level: o.level}))
	reload := map[string]func() error{}
	var reloader *keyReloader
	if o.keyFile != "" {
		var err error
		if o.keys, err = readSecrets(o.keyFile, log); err != nil {
			return nil, fmt.Errorf("-key-file: %w", err)
		}
		reloader = &keyReloader{name: o.keyFile, log: log}
		reload["key-file"] = reloader.reload
	}
	warnIfExposed(o, log)
	gossipTLS, httpTLS, err := o.tls.protect(reload, log)
	if err != nil {
		return nil, err
	}
	policy, err := openAccess(o.access, clientCAs(gossipTLS), log)
	if err != nil {
		return nil, err
	}
	if policy != nil {
		reload["access"] = policy.reload
	}
	listener, err := net.Listen("tcp", o.http)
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
		JoinTimeout:    o.joinTimeout,
		Keys:           o.keys,
		TLS:            gossipTLS,
		Reload:         reload,
		Flow:           o.flow,
		RemoveAfter:    o.removeAfter,
		ReportInterval: o.reportInterval,
		Dir:            o.data,
		Sync:           o.sync,
		Refill:         o.refill,
		Logger:         log,
		Metrics:        registry,
	}
	if o.restore != "" {
		if err := restore(ctx, cfg, o.restore); err != nil {
			listener.Close()
			return nil, err
		}
	}
	node, err := gossip.Start(ctx, cfg)
	if err != nil {
		listener.Close()
		if errors.Is(err, gossip.ErrDamaged) {
			err = fmt.Errorf("%w: start with -refill to set the damaged files aside and fetch the keys from other daemons", err)
		}
		return nil, err
	}
	keys := new(model.Map[[]byte])
	if err := node.AttachWith(space, keys, gossip.SpaceConfig{MaxKeys: o.maxKeys, MaxBytes: o.maxBytes}); err != nil {
		listener.Close()
		return nil, cmp.Or(err, node.Close())
	}
	files := maxOpenFiles()
	limits := connLimitsFor(files)
	if limits.served < maxConns {
		log.Info("the limit on open files restricts client connections", "files", files, "connections", limits.served)
	}
	api := newHandler(node, keys, registry, log, o.heartbeat)
	d := &daemon{
		node:         node,
		listener:     &limitListener{Listener: listener, limits: limits},
		log:          log,
		keyReloader:  reloader,
		leaveTimeout: o.leaveTimeout,
		server: &http.Server{
			Handler:           drainBodies(guardBrowsers(o.hosts, limitConns(policy.guard(api)))),
			TLSConfig:         httpTLS,
			ConnContext:       connContext,
			ReadHeaderTimeout: headerTimeout,
			ReadTimeout:       requestTimeout,
			WriteTimeout:      responseTimeout,
			IdleTimeout:       idleTimeout,
			MaxHeaderBytes:    maxHeaderBytes,
			ErrorLog:          slog.NewLogLogger(log.Handler(), slog.LevelWarn),
		},
	}
	d.server.RegisterOnShutdown(api.beginShutdown) // open watches would block Shutdown
	for _, warning := range o.warnings {
		log.Warn(warning)
	}
	return d, nil
}

func (d *daemon) gossipAddr() string { return d.node.Status().Addr }

func (d *daemon) httpAddr() string { return d.listener.Addr().String() }

// serve serves requests until ctx is done or the daemon fails. It stops the server before it leaves
// the cluster, so that the handoff includes the writes of requests in flight.
func (d *daemon) serve(ctx context.Context) error {
	failed := make(chan error, 1)
	go func() {
		if d.server.TLSConfig != nil {
			failed <- d.server.ServeTLS(d.listener, "", "")
			return
		}
		failed <- d.server.Serve(d.listener)
	}()
	select {
	case err := <-failed:
		return errors.Join(fmt.Errorf("http: %w", err), d.leave())
	case <-d.node.Done(): // the node stopped itself, for example because its name is taken
		return cmp.Or(d.node.Err(), d.server.Close())
	case <-ctx.Done():
	}
	d.log.Info("leaving", "name", d.node.Status().Self.Node)

	drain, cancel := context.WithTimeout(context.Background(), shutdownTimeout)
	defer cancel()
	if err := d.server.Shutdown(drain); err != nil {
		d.log.Warn("shutdown timed out; in-flight requests were cut off", "err", err)
		_ = d.server.Close()
	}
	if err := <-failed; !errors.Is(err, http.ErrServerClosed) {
		d.log.Warn("HTTP server stopped unexpectedly", "err", err)
	}
	return d.leave()
}

// leave hands off the keys that only this daemon has, and closes the node. By default it sets no
// deadline, because Leave gives up by itself when the handoff stops making progress.
func (d *daemon) leave() error {
	ctx := context.Background()
	if d.leaveTimeout > 0 {
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(ctx, d.leaveTimeout)
		defer cancel()
	}
	err := d.node.Leave(ctx)
	if err != nil && !mayLoseKeys(err) {
		d.log.Warn("could not leave the cluster gracefully", "err", err)
		return nil
	}
	return err
}

// mayLoseKeys reports whether an error from Leave means that keys may be lost. That includes a
// node that had already stopped by itself, and so could not attempt a handoff.
func mayLoseKeys(err error) bool {
	return errors.Is(err, gossip.ErrNotHandedOver) || errors.Is(err, gossip.ErrNotDurable) || errors.Is(err, gossip.ErrClosed)
}
