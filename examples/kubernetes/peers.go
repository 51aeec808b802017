package main

import (
	"context"
	"fmt"
	"log/slog"
	"net"
	"net/http"
	"slices"
	"sync"
	"time"
)

// awaitReadyPods repeats findReadyPods until it succeeds or ctx ends. Even "no such host" is a
// reason to wait, because a working Service lists at least this pod.
func awaitReadyPods(ctx context.Context, service, ownIP string) ([]string, error) {
	for {
		ready, err := findReadyPods(ctx, service, ownIP)
		if err == nil {
			return ready, ctx.Err() // a canceled probe proves nothing
		}

		slog.Warn("waiting for DNS", "error", err)
		select {
		case <-time.After(time.Second):
		case <-ctx.Done():
			return nil, ctx.Err()
		}
	}
}

// findReadyPods returns the IP addresses of a headless Service's ready pods, which have the data.
// There are none at a first start, or if all pods are broken.
func findReadyPods(ctx context.Context, service, ownIP string) ([]string, error) {
	listed, err := net.DefaultResolver.LookupHost(ctx, service)
	if err != nil {
		return nil, err
	}

	results := make([]bool, len(listed))
	var probes sync.WaitGroup
	for i, ip := range listed {
		probes.Go(func() { results[i] = isReady(ctx, ip) })
	}
	probes.Wait()

	var ready []string
	for i, ip := range listed {
		if results[i] {
			ready = append(ready, ip)
		}
	}

	// An answer that lacks this pod is outdated, so it may also lack the pods that have the data.
	if len(ready) == 0 && !slices.Contains(listed, ownIP) {
		return nil, fmt.Errorf("%s lists neither this pod nor a ready one: %v", service, listed)
	}
	return ready, nil
}

// isReady reports whether a pod passes its readiness probe.
func isReady(ctx context.Context, ip string) bool {
	url := "http://" + net.JoinHostPort(ip, "8080") + "/readyz"
	request, err := http.NewRequestWithContext(ctx, http.MethodGet, url, nil)
	if err != nil {
		return false
	}

	direct := &http.Transport{DisableKeepAlives: true} // ignores HTTP_PROXY
	client := &http.Client{Transport: direct, Timeout: 2 * time.Second}
	response, err := client.Do(request)
	if err != nil {
		return false
	}
	defer response.Body.Close()
	return response.StatusCode == http.StatusOK
}
