package processes

import (
	"os"
	"os/exec"
	"syscall"
	"time"

	"golang.org/x/sys/unix"
)

// isolateThread moves the calling thread to a new network namespace, and brings up its loopback
// interface. It returns false if the kernel refuses to create the namespace.
func isolateThread() (bool, error) {
	if syscall.Unshare(syscall.CLONE_NEWNET) != nil {
		return false, nil
	}

	socket, err := syscall.Socket(syscall.AF_INET, syscall.SOCK_DGRAM|syscall.SOCK_CLOEXEC, 0)
	if err != nil {
		return false, os.NewSyscallError("socket", err)
	}
	defer func() { _ = syscall.Close(socket) }() // it has sent nothing

	request, err := unix.NewIfreq("lo")
	if err != nil {
		return false, err
	}
	request.SetUint16(unix.IFF_UP)
	if err := unix.IoctlIfreq(socket, unix.SIOCSIFFLAGS, request); err != nil {
		return false, os.NewSyscallError("ioctl", err)
	}
	return true, nil
}

// cpuTime returns the user and system time of all threads of a process. It reads the process's CPU
// clock, because the 10 ms ticks in /proc are too coarse for an idle node.
func cpuTime(pid int) (time.Duration, error) {
	const schedulerClock = 2
	clock := ^pid<<3 | schedulerClock // the ID that clock_getcpuclockid(3) returns

	var t unix.Timespec
	if err := unix.ClockGettime(int32(clock), &t); err != nil {
		return 0, os.NewSyscallError("clock_gettime", err)
	}
	return time.Duration(t.Nano()), nil
}

// setOwnGroup gives a command its own process group, whose ID is that of the process. A terminal's
// interrupt then reaches only the benchmark.
func setOwnGroup(cmd *exec.Cmd) { cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: true} }

// suspend stops a process. If the benchmark dies, the process's group is orphaned, and the kernel
// ends it with SIGHUP.
func suspend(p *os.Process) error { return p.Signal(syscall.SIGSTOP) }

// lowerPriority gives all threads of a process group the lowest priority. Restoring it works only
// for root, but makes little difference on an otherwise idle machine.
func lowerPriority(group int) (restore func(), err error) {
	const maxNice = 19

	priority, err := syscall.Getpriority(syscall.PRIO_PGRP, group)
	if err != nil {
		return nil, err
	}
	nice := 20 - priority // see getpriority(2)
	restore = func() { _ = syscall.Setpriority(syscall.PRIO_PGRP, group, nice) }
	return restore, syscall.Setpriority(syscall.PRIO_PGRP, group, maxNice)
}
