//go:build soak

package tests

import (
	"crypto/x509"
	"encoding/pem"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/examples/internal/proctest"
	"github.com/insecure-scuttlebutt/scuttlebutt/examples/kv/internal/kvtest"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/gossiptest"
)

// A controlPlane is a real API server without controllers or nodes, on a host of its own.
type controlPlane struct {
	host *host
	dir  string // the working directory of commands, with the kubeconfig
}

const kubeconfig = `apiVersion: v1
kind: Config
current-context: test
contexts: [{name: test, context: {cluster: test, user: admin}}]
clusters: [{name: test, cluster: {server: "https://127.0.0.1:6443", certificate-authority: %q}}]
users: [{name: admin, user: {token: admin-token}}]
`

// startControlPlane starts a server whose default namespace requires the Pod Security level "restricted".
func startControlPlane(t *testing.T) *controlPlane {
	t.Helper()
	for _, name := range []string{"etcd", "kube-apiserver", "kubectl"} {
		if _, err := exec.LookPath(name); err != nil {
			t.Fatalf("this test needs etcd, kube-apiserver, and kubectl: %v", err)
		}
	}
	c := &controlPlane{host: newHosts(t, "control-plane")[0], dir: t.TempDir()}
	ca := gossiptest.NewAuthority()
	cert := ca.Issue(time.Now().Add(time.Hour), "kubernetes")
	files, err := ca.Write(c.dir, "server", cert)
	must(t, err)
	public, err := x509.MarshalPKIXPublicKey(cert.Leaf.PublicKey)
	must(t, err)
	publicFile := c.write(t, "public.pem", string(pem.EncodeToMemory(&pem.Block{Type: "PUBLIC KEY", Bytes: public})))
	tokenFile := c.write(t, "tokens.csv", "admin-token,admin,admin,system:masters\n")
	c.write(t, "kubeconfig", fmt.Sprintf(kubeconfig, files.CA))

	proctest.Start(t, "etcd", c.host.Enter("etcd", "--data-dir", filepath.Join(c.dir, "etcd")))
	server := proctest.Start(t, "kube-apiserver", c.host.Enter("kube-apiserver",
		"--etcd-servers", "http://127.0.0.1:2379",
		"--advertise-address", c.host.ip,
		"--service-cluster-ip-range", "10.200.0.0/24",
		"--tls-cert-file", files.Cert,
		"--tls-private-key-file", files.Key,
		"--token-auth-file", tokenFile,
		"--service-account-issuer", "https://kubernetes.invalid",
		"--service-account-key-file", publicFile,
		"--service-account-signing-key-file", files.Key))
	server.Await("the API server to be ready", func() bool {
		_, err := c.run("kubectl get --raw /readyz && kubectl get namespace default")
		return err == nil
	})
	// Only "warn" applies to the pod templates of workloads.
	c.mustRun(t, "kubectl label namespace default pod-security.kubernetes.io/enforce=restricted pod-security.kubernetes.io/warn=restricted")
	return c
}

func (c *controlPlane) write(t *testing.T, name, text string) (path string) {
	t.Helper()
	path = filepath.Join(c.dir, name)
	kvtest.WriteFile(t, path, text)
	return path
}

// run runs a shell script on the server's host, and returns its output.
func (c *controlPlane) run(script string) (string, error) {
	cmd := c.host.Enter("sh", "-ec", script)
	cmd.Dir = c.dir
	cmd.Env = []string{"PATH=" + filepath.Dir(program()) + ":" + os.Getenv("PATH"), "HOME=" + c.dir, "KUBECONFIG=kubeconfig"}
	out, err := cmd.CombinedOutput()
	return string(out), err
}

func (c *controlPlane) mustRun(t *testing.T, script string) string {
	t.Helper()
	out, err := c.run(script)
	if err != nil {
		t.Fatalf("%s: %v\n%s", script, err, out)
	}
	return out
}

// apply applies a manifest. Unknown fields and warnings are errors.
func (c *controlPlane) apply(t *testing.T, manifest string) (string, error) {
	t.Helper()
	c.write(t, "manifest.yaml", manifest)
	return c.run("kubectl apply --validate=strict --warnings-as-errors -f manifest.yaml")
}

// allManifests returns the manifests in the examples and in the manual, by source.
func allManifests(t *testing.T) map[string]string {
	t.Helper()
	isManifest := regexp.MustCompile(`(?m)^apiVersion: `).MatchString
	yamlBlock := regexp.MustCompile("(?s)```yaml\n(.*?)```")
	manifests := map[string]string{}
	for _, pattern := range []string{"examples/kv/deploy/*.yaml", "examples/kubernetes/*.yaml", "examples/*/*.md", "gossip/docs/*.md"} {
		names, err := filepath.Glob(filepath.Join(repository, pattern))
		must(t, err)
		for _, name := range names {
			text, err := os.ReadFile(name)
			must(t, err)
			if filepath.Ext(name) == ".yaml" && isManifest(string(text)) {
				manifests[name] = string(text)
			}
			for i, block := range yamlBlock.FindAllStringSubmatch(string(text), -1) {
				if isManifest(block[1]) {
					manifests[fmt.Sprintf("%s, block %d", name, i+1)] = block[1]
				}
			}
		}
	}
	return manifests
}

// manualScript returns the shell block with a command from the Kubernetes part of deployment.md.
func manualScript(t *testing.T, command string) string {
	t.Helper()
	page, err := os.ReadFile(filepath.Join(repository, "gossip/docs/deployment.md"))
	must(t, err)
	_, part, _ := strings.Cut(string(page), "\n## Kubernetes\n")
	for _, block := range regexp.MustCompile("(?s)```sh\n(.*?)```").FindAllStringSubmatch(part, -1) {
		if strings.Contains(block[1], command) {
			return block[1]
		}
	}
	t.Fatalf("deployment.md has no block with the command %q", command)
	return ""
}

func TestAPIServer(t *testing.T) {
	c := startControlPlane(t)

	t.Run("manifests", func(t *testing.T) {
		manifests := allManifests(t)
		if len(manifests) < 2 {
			t.Errorf("found %d manifests, want at least 2", len(manifests))
		}
		for source, manifest := range manifests {
			if out, err := c.apply(t, manifest); err != nil {
				t.Errorf("%s: %v\n%s", source, err, out)
			}
			unsafe := strings.ReplaceAll(manifest, "runAsNonRoot: true", "runAsNonRoot: false")
			if out, err := c.apply(t, unsafe); err == nil || !strings.Contains(out, "PodSecurity") {
				t.Errorf("%s without runAsNonRoot: got %v, want a violation of Pod Security\n%s", source, err, out)
			}
		}
	})

	// A daemon on the operator's host stands in for kubectl port-forward, which needs a kubelet.
	t.Run("backup and restore", func(t *testing.T) {
		c.write(t, "gossip.key", gossipKey)
		access := c.write(t, "access", "read token "+readToken+"\nwrite token "+writeToken+" # operators\n")
		c.mustRun(t, "kubectl create secret generic kv --from-file=gossip.key --from-file=access")
		start := func(flags ...string) *proctest.Process {
			p := proctest.Start(t, "kv", c.host.Enter(append([]string{program(), "-access", access, "-data", t.TempDir()}, flags...)...))
			p.AwaitLine("ready:")
			return p
		}
		backup := manualScript(t, "kv backup")
		login, _, _ := strings.Cut(backup, "\n")

		lost := start()
		c.mustRun(t, login+"\nkv put -ttl 1h greeting hello")
		c.mustRun(t, backup)
		lost.Kill()

		manifest, err := os.ReadFile("../kubernetes.yaml")
		must(t, err)
		_, err = c.apply(t, string(manifest))
		must(t, err)
		must(t, copyPath("../restore.yaml", filepath.Join(c.dir, "examples/kv/deploy/restore.yaml")))
		patch, _, _ := strings.Cut(manualScript(t, "--patch-file"), "\n")
		c.mustRun(t, patch+" --warnings-as-errors")
		start("-restore", filepath.Join(c.dir, "kv.backup"))
		if got := c.mustRun(t, login+"\nkv export"); !strings.Contains(got, `"text":"hello","expires":`) {
			t.Errorf("the restored keys are %q, want greeting with its value and expiry", got)
		}
	})
}
