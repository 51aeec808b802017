package proctest

import (
	"cmp"
	"flag"
	"fmt"
	"os"
	"os/exec"
	"runtime"
	"strings"
	"syscall"
	"testing"
)

// endWithParent makes the kernel kill the command if the test dies without running its cleanups.
func endWithParent(cmd *exec.Cmd) {
	cmd.SysProcAttr = cmp.Or(cmd.SysProcAttr, new(syscall.SysProcAttr))
	cmd.SysProcAttr.Pdeathsig = syscall.SIGKILL
}

// preparedVariable is set only in the copy of the test process that has its own network namespace.
const preparedVariable = "PROCTEST_PREPARED"

// PreparedDir returns the directory that IsolatedMain has prepared.
func PreparedDir() string { return os.Getenv(preparedVariable) }

// IsolatedMain implements TestMain for tests that need a network of their own. It calls prepare with
// a temporary directory while the module proxy is still reachable, and then runs the tests in a new
// network namespace. It needs ip from iproute2, and either root or unprivileged user namespaces.
func IsolatedMain(m *testing.M, prepare func(dir string) error) {
	flag.Parse()
	var err error
	if PreparedDir() == "" {
		err = rerunIsolated(prepare)
	} else if err = Run(exec.Command("ip", "link", "set", "lo", "up")); err == nil {
		os.Exit(m.Run())
	}
	if err != nil {
		fmt.Fprintln(os.Stderr, err)
		os.Exit(1)
	}
}

func rerunIsolated(prepare func(dir string) error) error {
	dir, err := os.MkdirTemp("", "proctest-")
	if err != nil {
		return err
	}
	defer func() { _ = os.RemoveAll(dir) }()
	if err := prepare(dir); err != nil {
		return err
	}
	cmd := exec.Command(os.Args[0], os.Args[1:]...)
	cmd.Env = append(os.Environ(), preparedVariable+"="+dir, "TMPDIR="+dir, "PATH="+os.Getenv("PATH")+":/usr/sbin:/sbin")
	cmd.Stdout, cmd.Stderr = os.Stdout, os.Stderr
	cmd.SysProcAttr = &syscall.SysProcAttr{Cloneflags: syscall.CLONE_NEWNET, Pdeathsig: syscall.SIGKILL}
	if os.Geteuid() != 0 {
		cmd.SysProcAttr.Cloneflags |= syscall.CLONE_NEWUSER
		cmd.SysProcAttr.UidMappings = []syscall.SysProcIDMap{{HostID: os.Geteuid(), Size: 1}}
		cmd.SysProcAttr.GidMappings = []syscall.SysProcIDMap{{HostID: os.Getegid(), Size: 1}}
	}
	runtime.LockOSThread() // Pdeathsig applies when the parent thread ends
	if err := cmd.Start(); err != nil {
		return fmt.Errorf("cannot create a network namespace, which requires root or unprivileged user namespaces: %w", err)
	}
	return cmd.Wait()
}

// A Host has its own network namespace and host name.
type Host struct {
	holder int // ID of a process that keeps the namespaces alive
}

// NewHost returns a host with an address in CIDR notation and a default gateway. It is connected to
// a new interface named link in the namespace of the test, which must use IsolatedMain.
func NewHost(t testing.TB, link, address, gateway string) Host {
	t.Helper()
	holder := exec.Command("sleep", "infinity")
	holder.SysProcAttr = &syscall.SysProcAttr{Cloneflags: syscall.CLONE_NEWNET | syscall.CLONE_NEWUTS}
	Start(t, "the holder of "+link, holder)
	h := Host{holder.Process.Pid}
	IP(t, fmt.Sprintf("link add %s type veth peer name eth0 netns %d", link, h.holder), "link set "+link+" up")
	runBatch(t, h.Enter("ip", "-batch", "-"),
		"address add "+address+" dev eth0", "link set lo up", "link set eth0 up", "route add default via "+gateway)
	return h
}

// Enter returns a command that runs on the host. The arguments may begin with flags for nsenter,
// which does not fork, so the command's process is the program itself.
func (h Host) Enter(args ...string) *exec.Cmd {
	return exec.Command("nsenter", append([]string{"--target", fmt.Sprint(h.holder), "--net", "--uts"}, args...)...)
}

// IP runs ip commands in the namespace of the test, which must use IsolatedMain.
func IP(t testing.TB, commands ...string) {
	t.Helper()
	if PreparedDir() == "" {
		t.Fatal("the test has no network namespace of its own")
	}
	runBatch(t, exec.Command("ip", "-batch", "-"), commands...)
}

func runBatch(t testing.TB, cmd *exec.Cmd, lines ...string) {
	t.Helper()
	input := strings.Join(lines, "\n") + "\n"
	cmd.Stdin = strings.NewReader(input)
	if err := Run(cmd); err != nil {
		t.Fatalf("%v\ninput:\n%s", err, input)
	}
}
