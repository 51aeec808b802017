//go:build !linux

package stream

import (
	"net"
	"time"
)

// unacknowledged reports that the number of unacknowledged bytes is unknown on this system.
func unacknowledged(net.Conn) (n int32, known bool) { return 0, false }

// setKeepAlive reports that TCP cannot be relied on to find a dead connection in time on this
// system.
func setKeepAlive(net.Conn, time.Duration, time.Duration) bool { return false }
