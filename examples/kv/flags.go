package main

import (
	"cmp"
	"errors"
	"flag"
	"fmt"
	"io"
	"log/slog"
	"net"
	"net/netip"
	"os"
	"strings"
	"time"
	"unicode"
	"unicode/utf8"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip"
)

// maxName is the maximum length in bytes of a node name or cluster name.
const maxName = 128

// defaultHTTP is the default address of the API, for both daemons and commands.
const defaultHTTP = "127.0.0.1:" + defaultHTTPPort

// defaultJoinTimeout is how long a daemon waits for its seeds before it serves alone.
const defaultJoinTimeout = 5 * time.Second

// The default and range of -heartbeat.
const (
	defaultHeartbeat = 15 * time.Second
	minHeartbeat     = 100 * time.Millisecond
	maxHeartbeat     = time.Hour
)

// The defaults and minimums of -remove-after and -report-interval.
const (
	defaultRemoveAfter    = 10 * time.Minute
	minRemoveAfter        = time.Second
	defaultReportInterval = 10 * time.Second
	minReportInterval     = 100 * time.Millisecond
)

// options holds the validated flags.
type options struct {
	name           string
	bind           string
	advertise      string
	http           string
	hosts          []string // allowed in requests, in canonical form; empty allows all
	join           []string
	joinTimeout    time.Duration
	cluster        string
	keys           [][]byte // gossip encryption keys; empty means no encryption
	keyFile        string   // alternative source of keys
	tls            tlsFiles
	access         string // name of the access file; empty allows everyone
	flow           gossip.FlowControl
	heartbeat      time.Duration
	removeAfter    time.Duration
	reportInterval time.Duration
	maxKeys        int
	maxBytes       int64
	data           string
	restore        string
	importFile     string
	timeout        time.Duration // for -import
	json           bool          // for -import
	leaveTimeout   time.Duration
	refill         bool
	sync           gossip.Sync
	level          slog.Level
	version        bool     // print the version and exit
	warnings       []string // about flags that are accepted but probably mistaken
}

// rawFlags holds the flags that are converted after the flag package has parsed them.
type rawFlags struct {
	join, hosts            listValue
	key, flow, level, sync string
}

var syncModes = map[string]gossip.Sync{"always": gossip.SyncAlways, "interval": gossip.SyncInterval, "never": gossip.SyncNever}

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
                                  X-Next-After header as &after= to get the next
  GET /v1/watch?prefix=P          stream server-sent events: the current keys, then each
                                  change. &state-end adds a "state-end" event between the
                                  two. A client that reconnects with Last-Event-ID within
                                  2 minutes resumes; otherwise it gets a "reset" event
                                  and all keys again. A keep-alive comment is sent every
                                  -heartbeat. Beyond 256 watches, the response is 503;
                                  clients that accept text/event-stream get a "refused"
                                  event instead, so that EventSource reconnects
  POST /v1/members/{name}/retire  declare a failed daemon permanently lost. It no longer
                                  counts toward the majority needed to collect
                                  tombstones, and no daemon waits for its writes
  GET /readyz                     503 until the daemon has the keys that the others had
                                  when it started, then 200. Also 200 without -join, or
                                  if no -join address responds for -join-timeout. Until
                                  then, listings, backups, conditional writes, and a GET
                                  or DELETE of an unknown key wait for up to 8 s and then
                                  fail with 503, and a watch with &state-end waits
  GET /v1/backup                  download a backup for -restore or -import (needs -data)
  GET /                           a web page that shows the whole cluster
  GET /v1/members, /v1/status, /healthz, /metrics

An unknown query parameter or a Content-Encoding is ignored, with a warning in the
log. A write from a web page of another origin is refused with 403.

limits, with the status of a request that exceeds them:
  400  1 KiB per key, 10,000 keys per page
  413  512 KiB per value
  431  64 KiB of request headers
  408  30 s to send a request
  503  at any one time: 10,000 connections (fewer under a low limit on open files),
       256 MiB of values in requests and responses, 256 key listings, 256 watches.
       Retry-After says when to try again
`

func flagSet(o *options, raw *rawFlags) *flag.FlagSet {
	fs := flag.NewFlagSet("kv", flag.ContinueOnError)
	fs.SetOutput(io.Discard) // run prints errors itself
	fs.StringVar(&o.name, "name", "", "stable node `name`, unique in the cluster (default: the host name)")
	fs.StringVar(&o.bind, "bind", "127.0.0.1:"+defaultGossipPort, "`host:port` to listen on for gossip, over UDP and TCP; port 0 picks a free port")
	fs.StringVar(&o.advertise, "advertise", "", "`host:port` that other nodes use to reach this one; :port uses the host of -bind (default: -bind)")
	fs.StringVar(&o.http, "http", defaultHTTP, "`host:port` or URL to listen on for the HTTP API; port 0 picks a free port")
	fs.Var(&raw.hosts, "allow-host", "comma-separated host `names` that clients may use for the HTTP API, besides localhost and IP addresses; prevents DNS rebinding; may be repeated (default: allow all names)")
	fs.Var(&raw.join, "join", "comma-separated gossip `addresses` (host:port) of nodes to join; :port means this host, and a host alone uses the port of -bind; may be repeated (default: wait to be joined)")
	durationVar(fs, &o.joinTimeout, "join-timeout", defaultJoinTimeout, "`time` to wait for a -join address to respond; after that, the daemon reports ready and serves alone, although it may lack keys")
	durationVar(fs, &o.leaveTimeout, "leave-timeout", 0, "maximum `time` to spend handing off keys after SIGINT or SIGTERM (default: as long as the handoff makes progress)")
	fs.StringVar(&o.cluster, "cluster", "kv", "cluster `name`; nodes with different cluster names never exchange data")
	fs.StringVar(&raw.key, "key", "", "gossip encryption `key` in hex or base64: 16, 24, or 32 bytes, the same on all nodes. In a comma-separated list, the first key encrypts and all keys decrypt. The word plain means no encryption (default: plain)")
	fs.StringVar(&o.keyFile, "key-file", "", "`file` with the keys, as for -key; reloaded on SIGHUP, so keys can be rotated without a restart")
	fs.StringVar(&o.tls.cert, "tls-cert", "", "serve the API over HTTPS with the PEM certificate in this `file`; its subjectAltName must have the host name or IP address that clients use; reloaded when it changes")
	fs.StringVar(&o.tls.key, "tls-key", "", "`file` with the private key for -tls-cert")
	fs.StringVar(&o.tls.ca, "tls-ca", "", "use TLS for gossip, and verify nodes and client certificates against the CAs in this `file`; the subjectAltName of -tls-cert must then include -name as a DNS name")
	fs.StringVar(&o.access, "access", "", "`file` that lists the clients allowed to use the HTTP API, in lines such as \"read token TOKEN\" or, with -tls-ca, \"write cert NAME\"; reloaded when it changes; a file without rules denies everyone (default: allow everyone)")
	fs.StringVar(&raw.flow, "flow", "quota", "flow control `mode` that throttles writers when gossip cannot keep up: quota, aimd (from the paper), or off; must be the same on all nodes")
	durationVar(fs, &o.heartbeat, "heartbeat", defaultHeartbeat, "`interval` between keep-alive comments on /v1/watch, from 100ms to 1h")
	durationVar(fs, &o.removeAfter, "remove-after", defaultRemoveAfter, "`time` for which a failed daemon remains a member, so that tombstones are kept for it; at least 1s")
	durationVar(fs, &o.reportInterval, "report-interval", defaultReportInterval, "minimum `interval` between reports to other daemons while tombstones await collection, which takes about three reports; at least 100ms")
	fs.IntVar(&o.maxKeys, "max-keys", 0, "reject local writes of new keys once the daemon holds this many `keys`; writes from other daemons are always accepted (0 means no limit)")
	fs.Var((*sizeValue)(&o.maxBytes), "max-bytes", "reject local writes once keys and values total this many `bytes`, such as 100MB or 2GiB (0 means no limit)")
	fs.StringVar(&o.data, "data", "", "`directory` in which to store the keys; each daemon needs its own (default: keep keys in memory only)")
	fs.StringVar(&o.restore, "restore", "", "initialize -data, which must be new or empty, from this backup `file` of any daemon; use it for the first start only")
	fs.StringVar(&o.importFile, "import", "", "same as the import command: write every key in this backup `file` to the running daemon at -http or "+nodeVar+", then exit")
	durationVar(fs, &o.timeout, "timeout", defaultPatience, "with -import, the maximum `time` to wait for a response")
	fs.BoolVar(&o.json, "json", false, "with -import, print JSON")
	fs.BoolVar(&o.refill, "refill", false, "if files in -data are damaged, move them to a subdirectory and fetch the keys from the other daemons (default: exit with an error)")
	fs.StringVar(&raw.sync, "sync", "always", "`when` to sync -data to disk: always (before responding to a write), interval (every second), or never (left to the operating system)")
	fs.BoolVar(&o.version, "version", false, "print the version and exit")
	fs.StringVar(&raw.level, "log-level", "info", "minimum log `level`: debug, info, warn, or error")
	return fs
}

func usage(w io.Writer) {
	fs := flagSet(new(options), new(rawFlags))
	io.WriteString(w, usageHead+"flags:\n")
	fs.SetOutput(w)
	fs.PrintDefaults()
	io.WriteString(w, "\ncommands (run kv COMMAND -help for details):\n")
	for _, cmd := range commands {
		fmt.Fprintf(w, "  %-18s %s\n", cmd.name+" "+cmd.args, cmd.summary)
	}
	io.WriteString(w, usageTail)
}

// parseFlags parses and validates the daemon's command line. An error names the flag, or is
// flag.ErrHelp.
func parseFlags(args []string) (options, error) {
	var (
		o   options
		raw rawFlags
	)
	fs := flagSet(&o, &raw)
	auditFlags(fs, &o.warnings)
	if err := fs.Parse(args); err != nil {
		return o, err
	}
	if fs.NArg() > 0 {
		return o, fmt.Errorf("unexpected argument %q: it is neither a flag nor a command", fs.Arg(0))
	}
	if o.version {
		return o, nil
	}
	if err := o.checkName(fs); err != nil {
		return o, err
	}
	if len(o.cluster) > maxName || o.cluster == "" || !printable(o.cluster) {
		return o, fmt.Errorf("-cluster: want 1 to %d printable bytes, got %q", maxName, o.cluster)
	}
	if err := o.parseGossipAddrs(raw.join); err != nil {
		return o, err
	}
	if err := o.parseHosts(raw.hosts); err != nil {
		return o, err
	}
	if o.heartbeat < minHeartbeat || o.heartbeat > maxHeartbeat {
		return o, fmt.Errorf("-heartbeat: want %v to %v, got %v", minHeartbeat, maxHeartbeat, o.heartbeat)
	}
	if o.joinTimeout <= 0 {
		return o, fmt.Errorf("-join-timeout: want more than 0, got %v", o.joinTimeout)
	}
	if o.leaveTimeout < 0 {
		return o, fmt.Errorf("-leave-timeout: want 0 or more, got %v", o.leaveTimeout)
	}
	if o.removeAfter < minRemoveAfter {
		return o, fmt.Errorf("-remove-after: want %v or more, got %v", minRemoveAfter, o.removeAfter)
	}
	if o.reportInterval < minReportInterval {
		return o, fmt.Errorf("-report-interval: want %v or more, got %v", minReportInterval, o.reportInterval)
	}
	if o.maxKeys < 0 {
		return o, fmt.Errorf("-max-keys: want 0 or more, got %d", o.maxKeys)
	}
	if o.maxBytes < 0 {
		return o, fmt.Errorf("-max-bytes: want 0 or more, got %d", o.maxBytes)
	}
	if err := o.checkMode(fs); err != nil {
		return o, err
	}
	return o, o.parseRaw(raw)
}

// checkMode checks the flags whose meaning depends on whether the process is a daemon or, with
// -import, a client. A client takes its defaults from the environment, as commands do.
func (o *options) checkMode(fs *flag.FlagSet) error {
	if !isSet(fs, "import") {
		for _, name := range []string{"timeout", "json"} {
			if isSet(fs, name) {
				return fmt.Errorf("-%s: needs -import or a command", name)
			}
		}
		return cmp.Or(o.tls.check(), o.parseHTTP())
	}
	if o.importFile == "" {
		return errors.New("-import: needs a file name")
	}
	if !isSet(fs, "http") {
		o.http = defaultNode()
	}
	o.tls.fill()
	return o.importer(nil).check()
}

// importer returns the command that -import stands for.
func (o *options) importer(stdout io.Writer) *caller {
	return &caller{addr: o.http, tls: o.tls, timeout: o.timeout, json: o.json, args: []string{o.importFile}, stdout: stdout}
}

// isSet reports whether a flag is on the command line.
func isSet(fs *flag.FlagSet, name string) (set bool) {
	fs.Visit(func(f *flag.Flag) { set = set || f.Name == name })
	return set
}

// parseRaw converts the raw flags, and checks the flags that depend on -data.
func (o *options) parseRaw(raw rawFlags) error {
	if err := o.parseKey(raw.key); err != nil {
		return err
	}
	for o.flow = gossip.FlowQuota; o.flow.String() != raw.flow; o.flow++ {
		if o.flow == gossip.FlowOff {
			return fmt.Errorf("-flow: want quota, aimd or off, got %q", raw.flow)
		}
	}
	var ok bool
	if o.sync, ok = syncModes[raw.sync]; !ok {
		return fmt.Errorf("-sync: want always, interval or never, got %q", raw.sync)
	}
	if o.sync != gossip.SyncAlways && o.data == "" {
		return errors.New("-sync: needs -data")
	}
	if o.restore != "" && o.data == "" {
		return errors.New("-restore: needs -data")
	}
	if o.importFile != "" && o.data != "" {
		return errors.New("-import: cannot be combined with -data, because it writes to a running daemon")
	}
	if o.refill && o.data == "" {
		return errors.New("-refill: needs -data")
	}
	if err := o.level.UnmarshalText([]byte(raw.level)); err != nil {
		return fmt.Errorf("-log-level: want debug, info, warn or error, got %q", raw.level)
	}
	return nil
}

func (o *options) parseKey(text string) (err error) {
	switch {
	case text == "":
		return nil
	case o.keyFile != "":
		return errors.New("-key: cannot be combined with -key-file")
	}
	texts := splitList(text)
	if len(texts) == 0 {
		return fmt.Errorf("-key: has only separators; to disable encryption, use %q", plain)
	}
	if o.keys, err = parseSecrets(texts); err != nil {
		return fmt.Errorf("-key: %w", err)
	}
	return nil
}

// checkName validates -name, which defaults to the host name.
func (o *options) checkName(fs *flag.FlagSet) error {
	if !isSet(fs, "name") {
		host, err := os.Hostname()
		if err != nil {
			return fmt.Errorf("-name: not set, and the host name is unavailable: %w", err)
		}
		o.name = host
	}
	switch {
	case o.name == "":
		return errors.New("-name: must not be empty")
	case len(o.name) > maxName:
		return fmt.Errorf("-name: got %d bytes, want at most %d", len(o.name), maxName)
	case !printable(o.name) || strings.ContainsRune(o.name, ' '):
		return fmt.Errorf("-name: %q has a space or an unprintable character", o.name)
	}
	return nil
}

func printable(s string) bool {
	return utf8.ValidString(s) && !strings.ContainsFunc(s, func(r rune) bool { return !unicode.IsPrint(r) })
}

// parseListener parses an address to listen on. It needs a port unless its host is an IP address or
// localhost, because any other single word is more likely a mistake than an interface.
func parseListener(text string) (address, error) {
	a, err := parseAddress(text, 0)
	if err == nil && a.scheme == "" && a.port == "" && a.host != "localhost" && !isIP(a.host) {
		err = fmt.Errorf("%q is not host:port", text)
	}
	return a, err
}

// parseHTTP converts a daemon's -http to host:port.
func (o *options) parseHTTP() error {
	a, err := parseListener(o.http)
	switch {
	case err != nil:
		return fmt.Errorf("-http: %w", err)
	case a.scheme == "https" && o.tls.cert == "":
		return errors.New("-http: an https URL needs -tls-cert and -tls-key")
	case a.scheme == "http" && o.tls.cert != "":
		return errors.New("-http: an http URL cannot be combined with -tls-cert, which serves HTTPS")
	}
	o.http = a.hostPort(defaultHTTPPort)
	return nil
}

// parseGossipAddrs converts -bind, -advertise, and the seeds of -join to host:port.
func (o *options) parseGossipAddrs(seeds []string) error {
	bind, err := parseListener(o.bind)
	if err != nil {
		return fmt.Errorf("-bind: %w", err)
	}
	o.bind = o.gossipAddr("bind", bind, defaultGossipPort)
	port := cmp.Or(bind.port, defaultGossipPort)
	if o.advertise != "" {
		a, err := parseAddress(o.advertise, 1)
		if err != nil {
			return fmt.Errorf("-advertise: %w", err)
		}
		if ip, err := netip.ParseAddr(a.host); err == nil && ip.IsUnspecified() {
			return fmt.Errorf("-advertise: %q: other nodes cannot reach an unspecified address; use a specific IP address or host name", o.advertise)
		}
		o.advertise = o.gossipAddr("advertise", a, port)
	}
	for _, seed := range seeds {
		a, err := parseAddress(seed, 1)
		switch {
		case err != nil:
			return fmt.Errorf("-join: %w", err)
		case a.port == "" && port == "0":
			return fmt.Errorf("-join: %q needs a port, because -bind picks a free one", seed)
		case a.port == "" && port != defaultGossipPort:
			o.warnings = append(o.warnings, fmt.Sprintf("-join %s has no port; using %s, as -bind does", seed, port))
		}
		o.join = append(o.join, o.gossipAddr("join", a, port))
	}
	return nil
}

// gossipAddr returns the address in a gossip flag as host:port. A URL gets a warning, because it is
// likely to name the HTTP port.
func (o *options) gossipAddr(name string, a address, defaultPort string) string {
	addr := net.JoinHostPort(a.host, cmp.Or(a.port, defaultPort))
	if a.scheme != "" {
		o.warnings = append(o.warnings, fmt.Sprintf("-%s is a URL, but gossip does not use HTTP; using %s as a gossip address", name, addr))
	}
	return addr
}

// parseHosts reads -allow-host. It ignores schemes and ports, which DNS rebinding does not depend on.
func (o *options) parseHosts(hosts []string) error {
	for _, text := range hosts {
		a, err := parseAddress(text, 0)
		if err != nil || a.host == "" || a.host[0] == '.' {
			return fmt.Errorf("-allow-host: want a host name without wildcards, got %q", text)
		}
		o.hosts = append(o.hosts, canonicalHost(a.host))
	}
	return nil
}
