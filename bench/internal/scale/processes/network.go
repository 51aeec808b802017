package processes

import (
	"fmt"
	"os"
	"runtime"
	"strconv"
	"strings"
)

// inNetwork calls f in a new network namespace, or in the current one if it cannot create one. The
// namespace applies only to f's goroutine, and to the processes that this goroutine starts.
func inNetwork(f func(isolated bool) error) error {
	done := make(chan error)
	go func() {
		// A namespace belongs to a thread. The thread stays locked, so that Go never reuses it.
		runtime.LockOSThread()
		isolated, err := isolateThread()
		if err != nil {
			done <- fmt.Errorf("setting up a network namespace: %w", err)
			return
		}
		done <- f(isolated)
	}()
	return <-done
}

// traffic holds the counters of a network namespace.
type traffic struct {
	bytes, packets int64 // on the loopback interface
	connections    int64 // TCP connection attempts
}

// readTraffic returns the counters of the calling thread's namespace.
func readTraffic() (traffic, error) {
	const activeOpens = 4 // the column in the Tcp line

	loopback, err := readCounters("/proc/thread-self/net/dev", "lo:", 2)
	if err != nil {
		return traffic{}, err
	}
	tcp, err := readCounters("/proc/thread-self/net/snmp", "Tcp:", activeOpens+1)
	if err != nil {
		return traffic{}, err
	}
	return traffic{bytes: loopback[0], packets: loopback[1], connections: tcp[activeOpens]}, nil
}

// readCounters returns the numbers of the first line that has the label and at least count numbers.
func readCounters(file, label string, count int) ([]int64, error) {
	text, err := os.ReadFile(file)
	if err != nil {
		return nil, err
	}

	for line := range strings.Lines(string(text)) {
		rest, found := strings.CutPrefix(strings.TrimSpace(line), label)
		if !found {
			continue
		}
		var numbers []int64
		for field := range strings.FieldsSeq(rest) {
			n, err := strconv.ParseInt(field, 10, 64)
			if err != nil {
				break // a line of headings
			}
			numbers = append(numbers, n)
		}
		if len(numbers) >= count {
			return numbers, nil
		}
	}
	return nil, fmt.Errorf("%s has no counters for %q", file, label)
}
