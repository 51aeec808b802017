package stream

import (
	"net"
	"syscall"
	"unsafe"
)

// unacknowledged returns the number of bytes written to c that the peer's system has not acknowledged.
func unacknowledged(c net.Conn) (n int32, known bool) {
	s, ok := c.(syscall.Conn)
	if !ok {
		return 0, false
	}
	raw, err := s.SyscallConn()
	if err != nil {
		return 0, false
	}
	var errno syscall.Errno
	err = raw.Control(func(fd uintptr) {
		_, _, errno = syscall.Syscall(syscall.SYS_IOCTL, fd, syscall.TIOCOUTQ, uintptr(unsafe.Pointer(&n)))
	})
	return n, err == nil && errno == 0
}
