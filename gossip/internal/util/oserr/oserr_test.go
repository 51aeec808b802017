package oserr

import (
	"net"
	"os"
	"runtime"
	"syscall"
	"testing"
)

func TestCodes(t *testing.T) {
	defer func() { goos = runtime.GOOS }()
	for name, tt := range map[string]struct {
		class          Class
		posix, windows syscall.Errno
	}{
		"address in use":      {AddrInUse, syscall.EADDRINUSE, 10048},
		"reset":               {Hangup, syscall.ECONNRESET, 10054},
		"write after a reset": {Hangup, syscall.EPIPE, 10053},
		"refused":             {Refused, syscall.ECONNREFUSED, 10061},
		"no route":            {Unroutable, syscall.ENETUNREACH, 10051},
		"no source address":   {Unroutable, syscall.EADDRNOTAVAIL, 10049},
		"no IPv6":             {Unroutable, syscall.EAFNOSUPPORT, 10047},
		"full disk":           {DiskFull, syscall.ENOSPC, 112},
		"quota":               {DiskFull, syscall.EDQUOT, 1295},
		"bad sector":          {Unreadable, syscall.EIO, 23},
		"too many files":      {TooManyFiles, syscall.EMFILE, 4},
	} {
		for _, goos = range []string{"linux", "windows"} {
			for code, want := range map[syscall.Errno]bool{tt.posix: true, tt.windows: goos == "windows", syscall.EACCES: false} {
				err := os.NewSyscallError("call", code)
				if got := tt.class.Match(err); got != want {
					t.Errorf("%s on %s: Match(code %d) = %t, want %t", name, goos, code, got, want)
				}
				if got := tt.class.MatchText(err.Error()); got != want {
					t.Errorf("%s on %s: MatchText(%q) = %t, want %t", name, goos, err, got, want)
				}
			}
		}
	}
}

func TestHostUnreachable(t *testing.T) {
	defer func() { goos = runtime.GOOS }()
	for system, want := range map[string]bool{"darwin": true, "freebsd": true, "linux": false, "windows": false} {
		goos = system
		if got := Unroutable.MatchText(syscall.EHOSTUNREACH.Error()); got != want {
			t.Errorf("EHOSTUNREACH on %s: Unroutable = %t, want %t", system, got, want)
		}
	}
}

func TestRealSockets(t *testing.T) {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer l.Close()
	if _, err := net.Listen("tcp", l.Addr().String()); !AddrInUse.Match(err) {
		t.Errorf("Listen on a busy port = %v, want AddrInUse", err)
	}

	near, err := net.Dial("tcp", l.Addr().String())
	if err != nil {
		t.Fatal(err)
	}
	defer near.Close()
	far, err := l.Accept()
	if err != nil {
		t.Fatal(err)
	}
	far.Close()
	for err == nil { // the first write causes the reset
		_, err = near.Write([]byte("x"))
	}
	if !Hangup.Match(err) {
		t.Errorf("Write to a closed peer = %v, want Hangup", err)
	}
}
