package holds

import (
	"syscall"
	"time"
	"unsafe"
)

// clockName describes what threadTime measures.
const clockName = "processor time of the holding thread"

// threadTime returns the processor time that the calling thread has used.
func threadTime() time.Duration {
	const threadClock = 3 // CLOCK_THREAD_CPUTIME_ID, which every supported kernel has
	var t syscall.Timespec
	_, _, _ = syscall.RawSyscall(syscall.SYS_CLOCK_GETTIME, threadClock, uintptr(unsafe.Pointer(&t)), 0)
	return time.Duration(t.Nano())
}
