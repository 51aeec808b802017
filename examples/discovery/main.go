// Discovery is the program of the guide gossip/docs/discovery.md. With -http, it is a server that
// registers its address. Otherwise, it is a client that repeatedly requests the paths in its
// arguments from the registered servers.
package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"io"
	"log"
	"log/slog"
	"math/rand/v2"
	"net"
	"net/http"
	"net/url"
	"os"
	"os/signal"
	"strings"
	"sync"
	"syscall"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/textfile"
	"github.com/insecure-scuttlebutt/scuttlebutt/model"
)

var (
	name    = flag.String("name", "", "unique node name")
	bind    = flag.String("bind", "127.0.0.1:7946", "gossip address")
	join    = flag.String("join", "", "comma-separated gossip addresses of other nodes")
	keyFile = flag.String("key-file", "", "file with the shared key; required unless -bind is a loopback address")
	addr    = flag.String("http", "", "serve on this address, which clients must be able to dial")

	services model.PresenceMap[string]
	client   = http.Client{Timeout: 10 * time.Second}
)

func main() {
	flag.Parse()
	if err := run(); err != nil {
		log.Fatal(err)
	}
}

func run() (err error) {
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer stop()
	cfg := gossip.Config{Name: *name, Bind: *bind}
	if *join != "" {
		cfg.Join = strings.Split(*join, ",")
	}
	if *keyFile != "" {
		cfg.Keys, err = textfile.ReadKeys(*keyFile)
		if err != nil {
			return err
		}
	}
	node, err := gossip.Start(ctx, cfg)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, withTimeout(node.Leave)) }()
	go func() {
		<-node.Done() // the node can also stop on its own
		stop()
	}()
	if err := node.Attach("services", &services); err != nil {
		return err
	}
	if err := node.Synced(ctx); err != nil {
		return err
	}
	if *addr != "" {
		return serve(ctx, node)
	}
	poll(ctx, flag.Args())
	return nil
}

// withTimeout gives a step of the shutdown its own context, because the program's has ended.
func withTimeout(step func(context.Context) error) error {
	ctx, cancel := context.WithTimeout(context.Background(), 20*time.Second)
	defer cancel()
	return step(ctx)
}

func serve(ctx context.Context, node *gossip.Node) error {
	listener, err := net.Listen("tcp", *addr) // listen before registering
	if err != nil {
		return err
	}
	server := &http.Server{Handler: http.HandlerFunc(hello)}
	failed := make(chan error, 1)
	go func() { failed <- server.Serve(listener) }()
	if err := services.Set(ctx, "web", "http://"+listener.Addr().String()); err != nil {
		return err
	}
	select {
	case err := <-failed:
		return err
	case <-ctx.Done():
	}

	err = withTimeout(node.Withdraw) // shut down even if this fails
	time.Sleep(time.Second)          // for clients that had just picked this server
	return errors.Join(err, withTimeout(server.Shutdown))
}

func hello(w http.ResponseWriter, r *http.Request) {
	// Clients use the registered IP address. Refusing other host names prevents DNS rebinding.
	host := (&url.URL{Host: r.Host}).Hostname()
	if host != "localhost" && net.ParseIP(host) == nil {
		http.Error(w, "use localhost or an IP address", http.StatusForbidden)
		return
	}
	if r.URL.Path == "/slow" {
		time.Sleep(2 * time.Second)
	}
	fmt.Fprint(w, "hello from ", *name)
}

func poll(ctx context.Context, paths []string) {
	var requests sync.WaitGroup
	for ctx.Err() == nil {
		for _, path := range paths {
			requests.Go(func() {
				if body, err := get(path); err != nil {
					slog.Error("request failed", "path", path, "err", err)
				} else {
					fmt.Printf("%s: %s\n", path, body)
				}
			})
		}
		time.Sleep(100 * time.Millisecond)
	}
	requests.Wait()
}

// get tries the servers in random order. Retry only requests that are safe to repeat.
func get(path string) ([]byte, error) {
	var urls []string
	for _, url := range services.Get("web") {
		urls = append(urls, url)
	}
	for untried := len(urls); untried > 0; untried-- {
		i := rand.N(untried)
		body, err := fetch(urls[i] + path)
		if err == nil {
			return body, nil
		}
		slog.Warn("attempt failed", "err", err)
		urls[i] = urls[untried-1]
	}
	return nil, fmt.Errorf("none of %d servers answered", len(urls))
}

func fetch(url string) ([]byte, error) {
	response, err := client.Get(url)
	if err != nil {
		return nil, err
	}
	defer response.Body.Close()
	if response.StatusCode != http.StatusOK {
		return nil, fmt.Errorf("%s: %s", url, response.Status)
	}
	return io.ReadAll(response.Body)
}
