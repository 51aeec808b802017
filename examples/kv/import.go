package main

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/url"
	"os"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip"
	"github.com/insecure-scuttlebutt/scuttlebutt/model"
)

// importers is how many keys are written at a time: they share the daemon's disk.
const importers = 64

// importer writes the keys of a backup to a running daemon.
type importer struct {
	client *http.Client
	url    string // of all keys
	from   *model.Map[[]byte]
}

// importBackup writes all keys of a backup to the daemon that serves an address, as clients do: so
// they are newer than what the cluster has. It returns how many there were.
func importBackup(ctx context.Context, addr string, files tlsFiles, name string) (int, error) {
	client, scheme, err := files.client(&http.Transport{MaxIdleConnsPerHost: importers})
	if err != nil {
		return 0, err
	}
	file, err := os.Open(name)
	if err != nil {
		return 0, err
	}
	defer file.Close()
	backup, err := gossip.OpenBackup(ctx, file)
	if err != nil {
		return 0, err
	}
	defer func() { _ = backup.Close() }() // nothing was written to it
	keys := new(model.Map[[]byte])
	if err := backup.Attach(space, keys); err != nil {
		return 0, err
	}
	i := importer{
		client: client,
		url:    urlOf(scheme, addr) + "/v1/kv/",
		from:   keys,
	}
	defer i.client.CloseIdleConnections()
	return i.run(ctx)
}

// urlOf returns where the API of the daemon is that serves a checked address.
func urlOf(scheme, addr string) string {
	host, port, _ := net.SplitHostPort(addr) // checkAddr has split it
	return scheme + "://" + net.JoinHostPort(cmp.Or(host, "localhost"), port)
}

// run writes all keys, until one fails.
func (i *importer) run(ctx context.Context) (int, error) {
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	next := make(chan string)
	var writers sync.WaitGroup
	for range importers {
		writers.Go(func() {
			for key := range next {
				if err := i.write(ctx, key); err != nil {
					cancel(fmt.Errorf("key %q: %w", key, err))
				}
			}
		})
	}
	count := 0
	for key := range i.from.All() {
		if ctx.Err() != nil {
			break
		}
		next <- key
		count++
	}
	close(next)
	writers.Wait()
	return count, context.Cause(ctx)
}

// write writes a key, if it has not expired, as soon as the daemon takes it.
func (i *importer) write(ctx context.Context, key string) error {
	value, expires, ok := i.from.GetWithExpiry(key)
	if !ok {
		return nil
	}
	target := i.url + url.PathEscape(key)
	if !expires.IsZero() {
		target += "?ttl=" + max(time.Until(expires), minTTL).String()
	}
	for {
		wait, err := i.put(ctx, target, value)
		if wait == 0 || err != nil {
			return err
		}
		select {
		case <-time.After(wait):
		case <-ctx.Done():
			return ctx.Err()
		}
	}
}

// put sends a value. If the daemon cannot take it at present, wait is when to try again.
func (i *importer) put(ctx context.Context, target string, value []byte) (wait time.Duration, err error) {
	r, err := http.NewRequestWithContext(ctx, http.MethodPut, target, bytes.NewReader(value))
	if err != nil {
		return 0, err
	}
	answer, err := i.client.Do(r)
	if err != nil {
		return 0, err
	}
	defer answer.Body.Close()
	why, err := io.ReadAll(io.LimitReader(answer.Body, 1<<10))
	switch seconds, _ := strconv.Atoi(answer.Header.Get("Retry-After")); {
	case err != nil:
		return 0, err
	case answer.StatusCode == http.StatusNoContent:
		return 0, nil
	case answer.StatusCode == http.StatusServiceUnavailable && seconds > 0:
		return time.Duration(seconds) * time.Second, nil
	}
	if bytes.Contains(why, []byte(plainRequest)) {
		return 0, fmt.Errorf("the daemon serves HTTPS: pass its CA certificate with -tls-ca or %s", caVar)
	}
	return 0, errors.New(answer.Status + ": " + strings.TrimSpace(string(why)))
}
