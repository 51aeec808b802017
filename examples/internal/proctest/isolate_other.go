//go:build !linux

package proctest

import "os/exec"

// endWithParent does nothing, because it needs a feature of Linux.
func endWithParent(*exec.Cmd) {}
