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
that have not reached another daemon yet. By default, anyone who can reach the
HTTP port can read and write all keys. Use -access to restrict that.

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
routes:
  PUT, GET, DELETE /v1/kv/{key}   write, read, or delete a key (1 to 1,024 bytes,
                                  percent-encoded). A throttled write waits for up to
                                  10 s, then fails with 503 and Retry-After. Other
                                  errors: 507 if the daemon is full (-max-keys,
                                  -max-bytes), 503 while the disk is failing, 500 if the
                                  disk fails during the write, 400 for a PUT with
                                  Content-Range
  PUT /v1/kv/{key}?ttl=30s        expire the value on all daemons after this time (1ms to
                                  3650d). GET returns the remaining time in X-TTL
  PUT, DELETE ...?confirm=N       respond once N daemons have the write. N is a number,
                                  majority, or all. After 10 s, 504 means that the write
                                  was applied but not confirmed
  conditional requests            GET and PUT return an ETag. If If-Match or
                                  If-None-Match (a tag or *) fails, the status is 412, or
                                  304 for a GET with If-None-Match. A daemon checks only
                                  its own state, so two can accept conflicting writes
  X-Write-Token                   header in the response to a write. Send it with a later
                                  request, to any daemon, to see that write
  GET /v1/kv?prefix=P             list keys as {"key": "value in base64", ...}. Add
                                  &limit=N (1 to 10000) to get one page, and pass the
                                  X-Next-After header as &after= to get the next.
                                  &keys-only leaves the values empty
  GET /v1/watch?prefix=P          stream server-sent events: the current keys, then each
                                  change. &state-end adds a "state-end" event between the
                                  two. A client that reconnects with Last-Event-ID within
                                  2 minutes resumes; otherwise it gets a "reset" event
                                  and all keys again. A keep-alive comment is sent every
                                  -heartbeat. Beyond 256 watches, the response is 503;
                                  clients that accept text/event-stream get a "refused"
                                  event instead, so that EventSource reconnects
  POST /v1/join?addr=A            join the nodes at up to 64 gossip addresses, given as
                                  for -join. Returns {"joined": N}, or 502 if none
                                  responds within 10 s
  POST /v1/members/{name}/retire  declare a failed daemon permanently lost. It no longer
                                  counts toward the majority needed to collect
                                  tombstones, and no daemon waits for its writes
  GET /readyz                     503 until the daemon has the keys that the others had
                                  when it started, then 200. Also 200 without -join, or
                                  if no -join address responds for -join-timeout. Until
                                  then, listings, exports, imports, backups, conditional
                                  writes, and a GET or DELETE of an unknown key wait for
                                  up to 8 s and then fail with 503, and a watch with
                                  &state-end waits
  GET /readyz?verbose             the same, plus a line for each problem with a seed or
                                  a peer
  GET /v1/export?prefix=P         one page of keys in the format of kv export. Pass the
                                  X-Next-After header as &after= to get the next
  POST /v1/import                 write up to 1,000 keys in that format, all or none. The
                                  keys and values may total about 1 MiB
  GET /v1/backup                  download a backup for -restore or kv import
  GET /                           a web page that shows the whole cluster
  GET /healthz                    200 as long as the daemon runs. While it loads -data,
                                  all other routes return 503
  GET /debug/pprof/               runtime profiles for go tool pprof (needs -pprof)
  GET /v1/members, /v1/status, /metrics

A write with an unknown query parameter is refused with 400, as is a read with one
of Consul's, such as recurse. Other parameters and Content-Encoding are ignored, with
a warning in the log. A write from a web page of another origin gets 403.

limits, with the status of a request that exceeds them:
  400  1 KiB per key, 10,000 keys per page
  413  512 KiB per value, 1,000 keys or 4 MiB per request to import
  431  64 KiB of request headers
  408  30 s to send a request
  503  at any one time: 10,000 connections (fewer under a low limit on open files),
       256 MiB of values in requests and responses, 256 key listings, 256 watches.
       Retry-After says when to try again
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
