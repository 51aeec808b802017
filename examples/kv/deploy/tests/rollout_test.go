package tests

import (
	"net/http"
	"strings"
	"testing"
)

// A fault keeps a new process from reaching the old one, which has the data.
type fault struct {
	name   string
	apply  func(h *host)
	answer string // what the new process must report of a seed
}

var (
	wrongKey = fault{"wrong-key", func(h *host) {
		for _, dir := range []string{"/etc/kv", "/etc/app"} {
			h.writeFile(dir+"/gossip.key", strings.Repeat("22", 32))
		}
	}, "key"}
	wrongPort = fault{"wrong-port", func(h *host) { h.env["KV_BIND"] = h.ip + ":7947" }, "connection refused"}
	noRecord  = fault{"no-record", func(h *host) { h.serveNames() }, "no such host"}
	dnsDown   = fault{"dns-down", (*host).stopNames, "does not resolve"}

	// With these two, a name without the search domain still gets the answer that it has no record.
	domainIsSilent = fault{"domain-is-silent", func(h *host) {
		h.serveNames("--server=/" + searchDomain + "/127.0.0.1#5353") // nothing listens there
	}, "timeout"}
	domainIsRefused = fault{"domain-is-refused", func(h *host) {
		h.serveNames("--server=/" + searchDomain + "/#") // there is no default server
	}, "server misbehaving"}
)

// remedy is part of the advice of a process that waits for its seeds.
const remedy = "correct this node's seeds, key, and cluster name"

// newRolloutHosts returns a host for the old process, and one for each fault.
func newRolloutHosts(t *testing.T, faults []fault) (old *host, fresh []*host) {
	t.Helper()
	names := []string{"old"}
	for _, f := range faults {
		names = append(names, f.name)
	}
	hosts := newHosts(t, names...)
	return hosts[0], hosts[1:]
}

// checkExplains checks that a text names a seed, its answer, and the remedy.
func checkExplains(t *testing.T, f fault, where, text, seed string) {
	t.Helper()
	for _, want := range []string{"seed " + seed, f.answer, remedy} {
		if !strings.Contains(text, want) {
			t.Errorf("%s: %s lacks %q: %s", f.name, where, want, text)
		}
	}
}

// awaitStall waits until a process has logged why it is not ready, and checks the explanation.
func awaitStall(t *testing.T, d *daemon, f fault, seed string) {
	t.Helper()
	const warning = "this node is not ready"
	var reason string
	d.Await("a warning with "+f.answer, func() bool {
		if status, _ := d.send("GET", "/readyz", "", ""); status == http.StatusOK {
			t.Fatalf("%s: the new process is ready without the data", f.name)
		}
		_, reason, _ = strings.Cut(d.Stderr.String(), warning)
		return strings.Contains(reason, f.answer) && strings.HasSuffix(reason, "\n")
	})
	checkExplains(t, f, "the log", reason, seed)
}

// awaitDaemonStall is like awaitStall, but also checks the other places where kv explains itself.
func awaitDaemonStall(t *testing.T, h *host, d *daemon, f fault, seed string) {
	t.Helper()
	awaitStall(t, d, f, seed)
	_, body := d.send("GET", "/readyz", "", "")
	checkExplains(t, f, "/readyz", body, seed)

	cmd := h.command("kv", "status")
	cmd.Env = append(cmd.Env, "KV_TOKEN="+readToken)
	status, err := cmd.Output()
	must(t, err)
	checkExplains(t, f, "kv status", string(status), seed)
}

// A rollout of the manual's service stalls, and continues once its fault is repaired. Each new pod
// faces a single old one, which is the closest that a surge of one comes to a majority.
func TestServiceRolloutStalls(t *testing.T) {
	t.Parallel()
	faults := []fault{wrongKey, noRecord, dnsDown, domainIsSilent, domainIsRefused}
	old, fresh := newRolloutHosts(t, faults)
	installApp(t, old)
	publishService([]*host{old})
	oldPod := startService(t, old)

	var pods []*daemon
	for i, h := range fresh {
		installApp(t, h)
		h.serveNames(records([]*host{old, h}, servicePeers)...)
		faults[i].apply(h)
		pods = append(pods, startService(t, h))
	}
	oldPod.awaitOK("/readyz")
	if status, body := oldPod.send("PUT", "/settings/color?value=blue", "", ""); status != http.StatusOK {
		t.Fatalf("PUT: got %d %q, want status 200", status, body)
	}
	for i, d := range pods {
		awaitStall(t, d, faults[i], "app-peers")
	}

	// The key is read at startup. The other pods recover in place, even with a cached answer that
	// lacks them.
	pods[0].Kill()
	fresh[0].writeFile("/etc/app/gossip.key", gossipKey)
	pods[0] = startService(t, fresh[0])
	for _, h := range fresh {
		h.serveNames(records([]*host{old}, servicePeers)...)
	}
	for i, d := range pods {
		d.awaitOK("/readyz")
		if _, got := d.send("GET", "/settings/color", "", ""); got != `"blue"` {
			t.Errorf(`%s: the new pod is ready with the color %s, want "blue"`, faults[i].name, got)
		}
	}
}

// A pod of the StatefulSet that has a new volume stays unready.
func TestStatefulSetRolloutStalls(t *testing.T) {
	t.Parallel()
	set := readManifests(t)["StatefulSet/kv"].Spec
	peers := func(*host) string { return set.ServiceName }
	start := func(h *host, f fault, seeds ...*host) *daemon {
		installImage(t, h)
		installPod(t, h, set.Template.Spec)
		h.env["KV_JOIN_TIMEOUT"] = "2s" // the manifest's would delay the explanation
		h.serveNames(records(seeds, peers)...)
		f.apply(h)
		return launch(t, h.command(h.args...), h.ip+":8080")
	}

	faults := []fault{wrongKey, wrongPort, dnsDown}
	old, fresh := newRolloutHosts(t, faults)
	start(old, fault{apply: func(*host) {}}, old).awaitOK("/readyz")
	var pods []*daemon
	for i, h := range fresh {
		pods = append(pods, start(h, faults[i], old, h))
	}
	for i, d := range pods {
		awaitDaemonStall(t, fresh[i], d, faults[i], set.ServiceName)
	}
}

// The first seed founds a cluster if the others have no record, so it must not mistake an outage of
// DNS for that. It can resolve its own name without DNS, as most machines can.
func TestFirstSeedWaitsForDNS(t *testing.T) {
	t.Parallel()
	service := readCompose(t)["a"]
	faults := []fault{dnsDown, domainIsSilent, domainIsRefused}
	_, fresh := newRolloutHosts(t, faults)
	var daemons []*daemon
	for i, h := range fresh {
		installCompose(t, h, service)
		h.writeFile("/etc/hosts", localhost+h.ip+" "+service.Container+"\n")
		h.serveNames()
		faults[i].apply(h)
		daemons = append(daemons, launch(t, h.command(h.args...), h.ip+":"+h.port))
	}
	for i, d := range daemons {
		awaitDaemonStall(t, fresh[i], d, faults[i], "kv-b")
	}
}
