package main

import (
	"fmt"
	"runtime"
	"runtime/debug"
)

// version returns the versions of the module and of Go. The former includes the git revision, if
// known.
func version() string {
	built := "(unknown)"
	if info, ok := debug.ReadBuildInfo(); ok && info.Main.Version != "" {
		built = info.Main.Version
	}
	return fmt.Sprintf("kv %s %s %s/%s", built, runtime.Version(), runtime.GOOS, runtime.GOARCH)
}
