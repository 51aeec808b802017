//go:build !unix

package e2e

// suspend skips the test, because only Unix can suspend a process.
func (p *process) suspend() { p.t.Skip("a process cannot be suspended here") }

func (p *process) resume() {}
