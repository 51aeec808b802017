//go:build !unix

package main

// suspend skips the test: this system cannot suspend a process.
func (p *process) suspend() { p.t.Skip("a process cannot be suspended here") } // it needs signals that only Unix has

func (p *process) resume() {}
