//go:build !unix

package swim

type nonblockingWrite struct{}

// WriteNow implements stream.NowWriter. On this system it never writes anything.
func (c *conn) WriteNow([]byte) (int, error) { return 0, nil }
