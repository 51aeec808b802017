package main

import (
	"encoding/json"
	"errors"
	"flag"
	"fmt"
	"io"
	"runtime"
	"runtime/debug"

	"github.com/insecure-scuttlebutt/scuttlebutt/examples/kv/internal/flagutil"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip"
)

// buildInfo identifies this build of the program.
type buildInfo struct {
	Version  string `json:"version"` // of the module, including the git revision if known
	Go       string `json:"go"`
	Platform string `json:"platform"`
	Release  string `json:"release"` // of the library
}

func version() buildInfo {
	b := buildInfo{"(unknown)", runtime.Version(), runtime.GOOS + "/" + runtime.GOARCH, gossip.Release}
	if info, ok := debug.ReadBuildInfo(); ok && info.Main.Version != "" {
		b.Version = info.Main.Version
	}
	return b
}

func (b buildInfo) String() string {
	return fmt.Sprintf("kv %s %s %s release=%s", b.Version, b.Go, b.Platform, b.Release)
}

const versionUsage = "usage: kv version [flags]\n\nPrint the version of this program.\n\nflags:\n"

// runVersion runs the version command, and returns the exit status.
func runVersion(args []string, stdout, stderr io.Writer) int {
	fs := flag.NewFlagSet("kv", flag.ContinueOnError)
	asJSON := fs.Bool("json", false, "print JSON")
	fs.SetOutput(io.Discard)
	err := flagutil.Parse(fs, args)
	if err == nil && fs.NArg() > 0 {
		err = fmt.Errorf("want no arguments, got %d", fs.NArg())
	}
	if err == nil {
		_, err = flagutil.ReadEnv(fs)
	}
	switch {
	case errors.Is(err, flag.ErrHelp):
		io.WriteString(stdout, versionUsage)
		fs.SetOutput(stdout)
		fs.PrintDefaults()
		return 0
	case err != nil:
		fmt.Fprintf(stderr, "kv version: %v (see kv version -help)\n", err)
		return 2
	case *asJSON:
		err = json.NewEncoder(stdout).Encode(version())
	default:
		_, err = fmt.Fprintln(stdout, version())
	}
	if err != nil {
		fmt.Fprintf(stderr, "kv version: %v\n", err)
		return 1
	}
	return 0
}
