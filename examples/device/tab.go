package main

import (
	"context"
	"crypto/rand"
	"fmt"
	"maps"
	"os"
	"slices"
	"strconv"

	"github.com/insecure-scuttlebutt/scuttlebutt/examples/device/internal/bridge"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip"
	"github.com/insecure-scuttlebutt/scuttlebutt/model"
)

// runTab runs a device in a browser tab. Its counterpart is page/page.js.
func runTab() {
	err := syncTab(context.Background(), os.Getenv("SYNC_URL"))
	bridge.Call("showStatus", fmt.Sprint("Stopped: ", err))
}

// syncTab connects the page to a new node, and syncs that node with the server at url.
func syncTab(ctx context.Context, url string) error {
	// A browser has no directory, so each page load is a new, empty device.
	node, err := startDevice(ctx, "tab-"+rand.Text(), "")
	if err != nil {
		return err
	}
	defer func() { _ = node.Close() }() // it has no disk that could fail
	readings, err := attachReadings(node)
	if err != nil {
		return err
	}

	// Export the edit functions first, because the page enables its form when it gets the readings.
	exportEdits(ctx, readings)
	go showChanges(ctx, readings)

	online := func() { bridge.Call("showStatus", "Online") }
	offline := func(err error) {
		logOffline(err)
		bridge.Call("showStatus", "Offline. Keep this tab open until it has sent your edits.")
	}
	return syncWithRetry(ctx, node, url, gossip.SyncConfig{Live: true, InSync: online}, offline)
}

// exportEdits gives the page the functions that change the readings.
func exportEdits(ctx context.Context, readings *model.Map[int]) {
	bridge.Export("setReading", 2, func(args []string) error {
		value, err := strconv.Atoi(args[1])
		if err != nil {
			return fmt.Errorf("%q is not a whole number, or is too large", args[1])
		}
		return readings.Set(ctx, args[0], value)
	})
	bridge.Export("deleteReading", 1, func(args []string) error {
		return readings.Delete(ctx, args[0])
	})
}

// showChanges passes all readings to the page, at first and after each batch of changes.
func showChanges(ctx context.Context, readings *model.Map[int]) {
	shown := map[string]int{}
	show := func() {
		var rows []any
		for _, key := range slices.Sorted(maps.Keys(shown)) {
			rows = append(rows, []any{key, strconv.Itoa(shown[key])})
		}
		bridge.Call("showReadings", rows)
	}

	show() // the watch yields nothing for an empty map
	for change := range readings.Watch(ctx, model.WatchConfig{State: true}) {
		if change.Deleted {
			delete(shown, change.Key)
		} else {
			shown[change.Key] = change.Value
		}
		if !change.More {
			show()
		}
	}
}
