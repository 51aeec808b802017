package tests

import (
	"net/http"
	"strings"
	"syscall"
	"testing"
)

// startOldPods starts the service on two of three hosts, and stores a color. The third host is for
// a new pod, and resolves no names yet.
func startOldPods(t *testing.T) []*host {
	t.Helper()
	hosts := newServiceHosts(t, "old-0", "old-1", "new")
	publishService(hosts[:2])
	old := []*daemon{startService(t, hosts[0]), startService(t, hosts[1])}
	for _, d := range old {
		d.awaitOK("/readyz")
	}

	if status, body := old[0].send("PUT", "/settings/color?value=blue", "", ""); status != http.StatusOK {
		t.Fatalf("PUT: got %d %q, want status 200", status, body)
	}
	return hosts
}

// checkReadyWithData checks that a pod has the color of startOldPods as soon as it is ready.
func checkReadyWithData(t *testing.T, d *daemon) {
	t.Helper()
	d.awaitOK("/readyz")
	if _, got := d.send("GET", "/settings/color", "", ""); got != `"blue"` {
		t.Errorf(`the new pod is ready with the color %s, want "blue"`, got)
	}
}

// If the pod kept running, it could form an empty cluster with the next pod that has the wrong key.
func TestServiceExitsWithWrongKey(t *testing.T) {
	t.Parallel()
	hosts := startOldPods(t)
	publishService(hosts)
	h := hosts[2]

	h.writeFile("/etc/app/gossip.key", strings.Repeat("22", 32))
	d := startService(t, h)
	d.AwaitLine("cannot join the pods that have the data")
	if status := d.Wait(); status != 1 {
		t.Errorf("the exit status is %d, want 1", status)
	}

	h.writeFile("/etc/app/gossip.key", gossipKey)
	checkReadyWithData(t, startService(t, h))
}

func TestServiceWaitsForDNS(t *testing.T) {
	t.Parallel()
	hosts := startOldPods(t)
	d := startService(t, hosts[2])
	d.AwaitLine("waiting for DNS")

	publishService(hosts)
	checkReadyWithData(t, d)
}

// A cached answer lacks the new pod. That must not delay it, because the old pods may be stopping.
func TestServiceUsesCachedDNS(t *testing.T) {
	t.Parallel()
	hosts := startOldPods(t)
	hosts[2].writeFile("/etc/hosts", hosts[0].ip+" app-peers\n")
	checkReadyWithData(t, startService(t, hosts[2]))
}

func TestServiceStopsWhileDNSIsOutdated(t *testing.T) {
	t.Parallel()
	hosts := newServiceHosts(t, "gone", "new")
	hosts[1].writeFile("/etc/hosts", hosts[0].ip+" app-peers\n")
	d := startService(t, hosts[1])
	d.AwaitLine("lists neither this pod nor a ready one")

	if status := d.Stop(syscall.SIGTERM); status != 1 {
		t.Errorf("the exit status is %d, want 1", status)
	}
}
