// Command run measures one case of package probe. The versus command builds it for each release.
package main

import (
	"os"

	"github.com/insecure-scuttlebutt/scuttlebutt/bench/internal/versus/probe"
)

func main() { os.Exit(probe.Main(os.Args[1:], os.Stdout, os.Stderr)) }
