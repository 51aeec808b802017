// Package oserr classifies the errors of sockets and files on all operating systems. On Windows,
// constants such as syscall.ECONNRESET compile, but the system returns other codes.
package oserr

import (
	"errors"
	"runtime"
	"slices"
	"strings"
	"syscall"
)

// A Class is a set of error codes with the same meaning.
type Class struct {
	posix   []syscall.Errno // also valid on Windows, where simulated networks and disks return them
	bsd     []syscall.Errno // only on macOS and FreeBSD
	windows []syscall.Errno
}

var (
	// AddrInUse means that another socket is bound to the address.
	AddrInUse = Class{
		posix: []syscall.Errno{syscall.EADDRINUSE},
		windows: []syscall.Errno{
			10048, // WSAEADDRINUSE
		},
	}

	// Hangup means that the peer has closed or reset the connection.
	Hangup = Class{
		posix: []syscall.Errno{syscall.ECONNRESET, syscall.EPIPE},
		windows: []syscall.Errno{
			64,    // ERROR_NETNAME_DELETED
			10053, // WSAECONNABORTED
			10054, // WSAECONNRESET
		},
	}

	// Refused means that nothing listens at the address, or that a firewall rejects the connection.
	Refused = Class{
		posix: []syscall.Errno{syscall.ECONNREFUSED},
		windows: []syscall.Errno{
			1225,  // ERROR_CONNECTION_REFUSED
			10061, // WSAECONNREFUSED
		},
	}

	// Unroutable means that this machine has no route, source address, or support for an IP version.
	Unroutable = Class{
		posix: []syscall.Errno{syscall.ENETUNREACH, syscall.EADDRNOTAVAIL, syscall.EAFNOSUPPORT},
		bsd:   []syscall.Errno{syscall.EHOSTUNREACH}, // on Linux, it also means that a host is down
		windows: []syscall.Errno{
			1231,  // ERROR_NETWORK_UNREACHABLE
			10047, // WSAEAFNOSUPPORT
			10049, // WSAEADDRNOTAVAIL
			10051, // WSAENETUNREACH
		},
	}

	// DiskFull means that a disk is full, or a disk quota is exceeded.
	DiskFull = Class{
		posix: []syscall.Errno{syscall.ENOSPC, syscall.EDQUOT},
		windows: []syscall.Errno{
			39,   // ERROR_HANDLE_DISK_FULL
			112,  // ERROR_DISK_FULL
			1295, // ERROR_DISK_QUOTA_EXCEEDED
		},
	}

	// Unreadable means that a disk cannot return the data that it stored.
	Unreadable = Class{
		posix: []syscall.Errno{syscall.EIO},
		windows: []syscall.Errno{
			23,   // ERROR_CRC
			27,   // ERROR_SECTOR_NOT_FOUND
			30,   // ERROR_READ_FAULT
			323,  // ERROR_DATA_CHECKSUM_ERROR
			1117, // ERROR_IO_DEVICE
			1392, // ERROR_FILE_CORRUPT
		},
	}

	// TooManyFiles means that the process or the system cannot open another file.
	TooManyFiles = Class{
		posix: []syscall.Errno{syscall.EMFILE, syscall.ENFILE},
		windows: []syscall.Errno{
			4, // ERROR_TOO_MANY_OPEN_FILES
		},
	}
)

// ErrUndialable accompanies the error of a dial that is expected to fail even while the peer is running.
var ErrUndialable = errors.New("the member has announced that it cannot be dialed")

// ErrNotRunning is the error of a call to a stopped node on a simulated network.
var ErrNotRunning = errors.New("the node has crashed")

// ShowsExit reports whether the error of a call shows that the member's process has exited. Only a
// refusal does.
func ShowsExit(err error) bool { return Refused.Match(err) && !errors.Is(err, ErrUndialable) }

// goos is a variable so that tests can check the codes of any system.
var goos = runtime.GOOS

// Match reports whether err is or wraps an error of the class.
func (c Class) Match(err error) bool {
	return c.contains(func(code syscall.Errno) bool { return errors.Is(err, code) })
}

// MatchText is like [Class.Match] for an error of which only the text remains.
func (c Class) MatchText(text string) bool {
	return c.contains(func(code syscall.Errno) bool { return strings.Contains(text, code.Error()) })
}

func (c Class) contains(match func(syscall.Errno) bool) bool {
	if goos == "windows" && slices.ContainsFunc(c.windows, match) {
		return true
	}
	isBSD := goos == "darwin" || goos == "freebsd"
	if isBSD && slices.ContainsFunc(c.bsd, match) {
		return true
	}
	return slices.ContainsFunc(c.posix, match)
}
