package stream

import (
	"errors"
	"net"
	"syscall"
	"time"
	"unsafe"
)

// tcpUserTimeout is TCP_USER_TIMEOUT, which package syscall lacks on some architectures.
const tcpUserTimeout = 0x12

// control calls f with the socket of c, and reports whether there is one and f succeeded.
func control(c net.Conn, f func(fd uintptr) bool) (ok bool) {
	s, isSocket := c.(syscall.Conn)
	if !isSocket {
		return false
	}
	raw, err := s.SyscallConn()
	if err != nil {
		return false
	}
	err = raw.Control(func(fd uintptr) { ok = f(fd) })
	return err == nil && ok
}

// unacknowledged returns the number of bytes written to c that the peer's system has not
// acknowledged.
func unacknowledged(c net.Conn) (n int32, known bool) {
	known = control(c, func(fd uintptr) bool {
		_, _, errno := syscall.Syscall(syscall.SYS_IOCTL, fd, syscall.TIOCOUTQ, uintptr(unsafe.Pointer(&n)))
		return errno == 0
	})
	return n, known
}

// setKeepAlive makes TCP probe c when it has been silent for idle, and break it unless an answer
// arrives within timeout. It reports whether c supports that.
func setKeepAlive(c net.Conn, idle, timeout time.Duration) bool {
	const probes = 5
	seconds := func(d time.Duration) int { return max(int(d/time.Second), 1) }
	return control(c, func(fd uintptr) bool {
		set := func(option, value int) error {
			return syscall.SetsockoptInt(int(fd), syscall.IPPROTO_TCP, option, value)
		}
		err := errors.Join(
			syscall.SetsockoptInt(int(fd), syscall.SOL_SOCKET, syscall.SO_KEEPALIVE, 1),
			set(syscall.TCP_KEEPIDLE, seconds(idle)),
			set(syscall.TCP_KEEPINTVL, seconds(timeout/probes)),
			// Unlike a limit on probes, this also applies while a heartbeat is unacknowledged. TCP
			// sends no probes then, and would retransmit for a quarter of an hour.
			set(tcpUserTimeout, 1000*seconds(idle+timeout)),
		)
		return err == nil
	})
}
