package main

import (
	"context"
	"fmt"
	"io"
	"slices"
	"strings"

	"github.com/insecure-scuttlebutt/scuttlebutt/examples/kv/internal/cli"
)

const usageHead = `kv is a replicated key-value daemon.

usage: kv [flags]                       run a daemon
       kv COMMAND [flags] [arguments]   send a command to a running daemon

Every daemon in a cluster holds all keys in memory and accepts writes, which
gossip replicates to the others. With -data, a daemon also stores the keys on
disk, so they survive a restart. Without -data, killing a daemon loses the writes
that have not reached another daemon yet. By default, a daemon listens only on
loopback, where every local program can read and write all keys. Another -bind
needs -key-file, -key, or -tls-ca, and another -http needs -access.

Flags may also come before COMMAND. Times take the units ms, s, m, h, and d. A
repeated -join or -allow-host adds to the list; for any other flag, the last value
is used, with a warning.

Each flag except -version can also be set in the environment: KV_ and the flag's
name in uppercase, with _ for -, as in KV_LOG_LEVEL=debug or KV_PPROF=true. The
command line takes precedence, and an empty variable counts as unset. A daemon
reads KV_TLS_CA only if its certificate comes from KV_TLS_CERT.

`

// localCommands describes the commands that need no daemon.
const localCommands = `  help [COMMAND]     print this text, or the help for one command
  version            print the version of this program
`

const usageTail = `
The routes and limits of the HTTP API are documented at
https://github.com/insecure-scuttlebutt/scuttlebutt/blob/main/examples/kv/API.md
`

func usage(w io.Writer) {
	fs := flagSet(new(options), new(rawFlags))
	io.WriteString(w, usageHead+"flags:\n")
	fs.SetOutput(w)
	fs.PrintDefaults()
	io.WriteString(w, "\ncommands (run kv help COMMAND for details):\n")
	cli.PrintCommands(w)
	io.WriteString(w, localCommands+usageTail)
}

// runHelp runs the help command, and returns the exit status.
func runHelp(ctx context.Context, args []string, stdout, stderr io.Writer) int {
	args = slices.DeleteFunc(slices.Clone(args), func(arg string) bool { return strings.HasPrefix(arg, "-") })
	switch {
	case len(args) > 1:
		fmt.Fprintf(stderr, "kv help: want at most one command, got %d arguments\n", len(args))
		return 2
	case len(args) == 0 || args[0] == "help":
		usage(stdout)
		return 0
	default:
		return runCommand(ctx, []string{args[0], "-help"}, stdout, stderr)
	}
}
