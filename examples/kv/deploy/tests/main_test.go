// Package tests checks the files in examples/kv/deploy against real kv processes.
//
// It is a separate module, so that its parsers and its OpenAPI validator are not dependencies of
// the library. It needs Linux, iproute2, systemd-analyze, and either root or unprivileged user
// namespaces. The tests run in their own network namespace, so they can use fixed addresses.
package tests

import (
	"errors"
	"fmt"
	"os"
	"os/exec"
	"runtime"
	"syscall"
	"testing"
)

// imageEnv passes imageDir to the tests. It is set once they are in their own network namespace.
const imageEnv = "DEPLOY_TESTS_IMAGE"

// imageDir holds the stages of the Dockerfile, which are built once for all tests.
var imageDir = os.Getenv(imageEnv)

func TestMain(m *testing.M) {
	if imageDir != "" {
		if err := execute(exec.Command("ip", "link", "set", "lo", "up")); err != nil {
			fmt.Fprintln(os.Stderr, err)
			os.Exit(1)
		}
		os.Exit(m.Run())
	}
	if err := buildAndRerun(); err != nil {
		fmt.Fprintln(os.Stderr, err)
		os.Exit(1)
	}
}

// buildAndRerun builds the image, which may download modules, and then runs this program again in a
// new network namespace.
func buildAndRerun() error {
	dir, err := os.MkdirTemp("", "kv-image")
	if err != nil {
		return err
	}
	defer func() { _ = os.RemoveAll(dir) }()
	if err := buildImage(dir); err != nil {
		return fmt.Errorf("building the Dockerfile: %w", err)
	}
	self, err := os.Executable()
	if err != nil {
		return err
	}
	cmd := exec.Command(self, os.Args[1:]...)
	cmd.Env = append(os.Environ(), imageEnv+"="+dir, "PATH="+os.Getenv("PATH")+":/usr/sbin:/sbin")
	cmd.Stdout, cmd.Stderr = os.Stdout, os.Stderr
	cmd.SysProcAttr = &syscall.SysProcAttr{Cloneflags: syscall.CLONE_NEWNET, Pdeathsig: syscall.SIGKILL}
	if os.Geteuid() != 0 {
		cmd.SysProcAttr.Cloneflags |= syscall.CLONE_NEWUSER
		cmd.SysProcAttr.UidMappings = []syscall.SysProcIDMap{{HostID: os.Geteuid(), Size: 1}}
		cmd.SysProcAttr.GidMappings = []syscall.SysProcIDMap{{HostID: os.Getegid(), Size: 1}}
	}
	runtime.LockOSThread() // Pdeathsig applies when the parent thread ends
	err = cmd.Run()
	if err != nil && !errors.As(err, new(*exec.ExitError)) {
		return fmt.Errorf("cannot create a network namespace, which requires root or unprivileged user namespaces: %w", err)
	}
	return err
}

// execute runs a command. An error includes its output.
func execute(cmd *exec.Cmd) error {
	if out, err := cmd.CombinedOutput(); err != nil {
		return fmt.Errorf("%v: %w\n%s", cmd, err, out)
	}
	return nil
}

// must ends the test if err is not nil.
func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}
