//go:build (long || race) && unix

package e2e

import "syscall"

// suspend stops the daemon with SIGSTOP, and waits until it has stopped.
func (p *process) suspend() {
	p.t.Helper()
	p.Signal(syscall.SIGSTOP)
	var status syscall.WaitStatus
	_, err := syscall.Wait4(p.Cmd.Process.Pid, &status, syscall.WUNTRACED, nil)
	for err == syscall.EINTR {
		_, err = syscall.Wait4(p.Cmd.Process.Pid, &status, syscall.WUNTRACED, nil)
	}
	if err != nil || !status.Stopped() {
		p.t.Fatalf("%s was to be stopped: %v, %v", p.name, status, err)
	}
}

func (p *process) resume() {
	p.t.Helper()
	p.Signal(syscall.SIGCONT)
}
