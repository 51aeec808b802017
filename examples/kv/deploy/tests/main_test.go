// Package tests checks the files in examples/kv/deploy against real kv processes.
//
// It is a separate module, so that its parsers and its OpenAPI validator are not dependencies of
// the library. It needs Linux, iproute2, dnsmasq, systemd-analyze, and either root or unprivileged
// user namespaces. The tests run in their own network namespace, so they can use fixed addresses.
// TestAPIServer, which has the tag soak, also needs etcd, kube-apiserver, and kubectl.
package tests

import (
	"testing"

	"github.com/insecure-scuttlebutt/scuttlebutt/examples/internal/proctest"
)

// imageDir holds the stages of the Dockerfile, which are built once for all tests.
var imageDir = proctest.PreparedDir()

func TestMain(m *testing.M) {
	proctest.IsolatedMain(m, func(dir string) error {
		if err := buildImage(dir); err != nil {
			return err
		}
		return buildService(dir)
	})
}

// must ends the test if err is not nil.
func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}
