package tests

import (
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"maps"
	"os"
	"path"
	"strings"
	"testing"
	"time"

	"go.yaml.in/yaml/v4"
)

// object has the fields of Kubernetes objects that decide whether the daemons work.
type object struct {
	Kind     string
	Metadata metadata
	Spec     struct {
		// Of a Service.
		ClusterIP                string
		PublishNotReadyAddresses bool
		Ports                    []struct{ TargetPort, Protocol, AppProtocol string }

		// Of a StatefulSet or a Deployment.
		ServiceName          string
		Replicas             int
		PodManagementPolicy  string
		Strategy             struct{ RollingUpdate map[string]any }
		VolumeClaimTemplates []struct{ Metadata metadata }
		Template             struct {
			Metadata metadata
			Spec     pod
		}

		// Of a PodDisruptionBudget.
		MaxUnavailable int

		Selector map[string]any
	}
}

type metadata struct {
	Name   string
	Labels map[string]any
}

type pod struct {
	TerminationGracePeriodSeconds int
	SecurityContext               struct{ RunAsUser, FSGroup int }
	TopologySpreadConstraints     []struct{ TopologyKey string }
	Containers                    []container
	Volumes                       []struct {
		Name   string
		Secret *struct{}
	}
}

type container struct {
	Args []string
	Env  []struct {
		Name, Value string
		ValueFrom   struct {
			FieldRef     struct{ FieldPath string }
			SecretKeyRef struct{ Optional bool }
		}
	}
	Ports []struct {
		Name, Protocol string
		ContainerPort  int
	}
	LivenessProbe, ReadinessProbe struct{ HTTPGet struct{ Path, Port string } }
	Lifecycle                     struct {
		PreStop struct{ Sleep struct{ Seconds int } }
	}
	Resources    struct{ Requests, Limits struct{ Memory string } }
	VolumeMounts []struct{ Name, MountPath string }
}

// readManifests returns the objects in kubernetes.yaml, by kind and name.
func readManifests(t *testing.T) map[string]object {
	t.Helper()
	file, err := os.Open("../kubernetes.yaml")
	must(t, err)
	defer file.Close()
	return parseManifests(t, file)
}

// parseManifests returns the objects in a YAML file, by kind and name.
func parseManifests(t *testing.T, file io.Reader) map[string]object {
	t.Helper()
	objects := map[string]object{}
	for decoder := yaml.NewDecoder(file); ; {
		var document any
		err := decoder.Decode(&document)
		if errors.Is(err, io.EOF) {
			return objects
		}
		must(t, err)
		text, err := json.Marshal(document) // unlike the YAML decoder, package json needs no tags
		must(t, err)
		var o object
		must(t, json.Unmarshal(text, &o))
		objects[o.Kind+"/"+o.Metadata.Name] = o
	}
}

// port returns the number of a named port.
func (c container) port(t *testing.T, name, protocol string) string {
	t.Helper()
	for _, p := range c.Ports {
		if p.Name == name && p.Protocol == protocol {
			return fmt.Sprint(p.ContainerPort)
		}
	}
	t.Fatalf("the container has no %s port named %q", protocol, name)
	return ""
}

// mountPath returns the directory at which a volume is mounted.
func (c container) mountPath(t *testing.T, volume string) string {
	t.Helper()
	for _, m := range c.VolumeMounts {
		if m.Name == volume {
			return m.MountPath
		}
	}
	t.Fatalf("the container does not mount the volume %q", volume)
	return ""
}

// installPod does the work of the kubelet for one pod, whose image is installed.
func installPod(t *testing.T, h *host, p pod) {
	t.Helper()
	c := p.Containers[0]
	h.args = append(h.args, c.Args...)
	fields := map[string]string{"metadata.name": h.name, "status.podIP": h.ip}
	for _, v := range c.Env {
		if v.ValueFrom.SecretKeyRef.Optional { // the pod must work without it
			continue
		}
		h.env[v.Name] = v.Value + fields[v.ValueFrom.FieldRef.FieldPath]
		if h.env[v.Name] == "" {
			t.Fatalf("the test cannot determine the value of %s", v.Name)
		}
	}
	for _, v := range p.Volumes {
		if v.Secret != nil { // the manual creates it with these two files
			h.writeFile(path.Join(c.mountPath(t, v.Name), "gossip.key"), gossipKey)
			h.writeFile(path.Join(c.mountPath(t, v.Name), "access"), accessRules)
		}
	}
}

// checkSelectors checks that every object selects the pods.
func checkSelectors(t *testing.T, objects map[string]object, podLabels map[string]any) {
	t.Helper()
	for name, o := range objects {
		selector := o.Spec.Selector
		if labels, ok := selector["matchLabels"].(map[string]any); ok {
			selector = labels
		}
		if !maps.Equal(selector, podLabels) {
			t.Errorf("%s selects %v, but the pods have %v", name, selector, podLabels)
		}
	}
}

// checkSurvivesDrain checks that a workload's pods are spread over machines, and are evicted one at a time.
func checkSurvivesDrain(t *testing.T, objects map[string]object, workload string) {
	t.Helper()
	w := objects[workload]
	if got := objects["PodDisruptionBudget/"+w.Metadata.Name].Spec.MaxUnavailable; got != 1 || w.Spec.Replicas < 2 {
		t.Errorf("%s: a disruption budget lets %d of %d pods be unavailable, want 1 of several", workload, got, w.Spec.Replicas)
	}
	spread := w.Spec.Template.Spec.TopologySpreadConstraints
	if len(spread) == 0 || spread[0].TopologyKey != "kubernetes.io/hostname" {
		t.Errorf("%s: the pods are spread by %v, want by host name", workload, spread)
	}
}

func TestKubernetes(t *testing.T) {
	t.Parallel()
	objects := readManifests(t)
	set := objects["StatefulSet/kv"].Spec
	p := set.Template.Spec
	c := p.Containers[0]
	peers, clients := objects["Service/"+set.ServiceName].Spec, objects["Service/kv"].Spec
	if peers.ClusterIP != "None" || !peers.PublishNotReadyAddresses {
		t.Fatalf("the service %q must be headless, and publish pods that are not ready", set.ServiceName)
	}
	if set.PodManagementPolicy != "Parallel" {
		t.Errorf("podManagementPolicy is %q, want Parallel, because the pods wait for each other", set.PodManagementPolicy)
	}
	if clients.PublishNotReadyAddresses {
		t.Error("the service for clients publishes pods that are not ready")
	}
	checkContainerMemory(t, c)
	checkSelectors(t, objects, set.Template.Metadata.Labels)
	checkSurvivesDrain(t, objects, "StatefulSet/kv")
	if got, want := fmt.Sprintf("%d:%d", p.SecurityContext.RunAsUser, p.SecurityContext.FSGroup), argsOf(t, "USER")[0]; got != want {
		t.Errorf("the pod's user and the group of its volumes: got %s, want %s as in the image", got, want)
	}
	port := c.port(t, clients.Ports[0].TargetPort, "TCP")
	live, ready := c.LivenessProbe.HTTPGet, c.ReadinessProbe.HTTPGet
	if c.port(t, live.Port, "TCP") != port || c.port(t, ready.Port, "TCP") != port {
		t.Errorf("the probes use the ports %s and %s, want %s", live.Port, ready.Port, port)
	}

	var names []string
	for i := range set.Replicas {
		names = append(names, fmt.Sprint("kv-", i))
	}
	hosts := newHosts(t, names...)
	for _, h := range hosts {
		installImage(t, h)
		installPod(t, h, p)
		h.port = port
	}
	publish(hosts, func(*host) string { return set.ServiceName })
	daemons := checkCluster(t, hosts, c.mountPath(t, set.VolumeClaimTemplates[0].Metadata.Name), live.Path, ready.Path)
	var gossipPorts []string
	for _, p := range peers.Ports {
		gossipPorts = append(gossipPorts, c.port(t, p.TargetPort, p.Protocol)+"/"+strings.ToLower(p.Protocol))
	}
	checkGossipPort(t, hosts[0], daemons[0], gossipPorts)
	checkProtected(t, daemons[0])
	checkCommands(t, hosts[0])
	checkGracePeriod(t, hosts[0], time.Duration(p.TerminationGracePeriodSeconds-c.Lifecycle.PreStop.Sleep.Seconds)*time.Second)

	// A pod that cannot find the others must stay alive, but get no clients.
	for _, d := range daemons {
		d.Terminate()
	}
	for line := range strings.Lines(daemons[0].Stderr.String()) {
		if !json.Valid([]byte(line)) {
			t.Errorf("a log line is not JSON: %s", line)
		}
	}
	hosts[0].env["KV_JOIN_TIMEOUT"] = "1h" // on a busy machine, the manifest's might pass
	alone := launch(t, hosts[0].command(hosts[0].args...), hosts[0].ip+":"+port)
	alone.Await("the store to load", func() bool {
		status, _ := alone.send("GET", "/v1/status", readToken, "")
		return status == 200
	})
	for path, want := range map[string]int{live.Path: 200, ready.Path: 503} {
		if got, body := alone.send("GET", path, "", ""); got != want {
			t.Errorf("%s on a pod without peers: got %d %q, want status %d", path, got, body, want)
		}
	}
}
