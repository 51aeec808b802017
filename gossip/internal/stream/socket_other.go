//go:build !linux

package stream

import "net"

// unacknowledged reports that the number of unacknowledged bytes is unknown on this system.
func unacknowledged(net.Conn) (n int32, known bool) { return 0, false }
