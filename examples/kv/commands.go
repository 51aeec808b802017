package main

import (
	"cmp"
	"context"
	"errors"
	"flag"
	"fmt"
	"io"
	"slices"
	"strings"
	"time"
)

// Exit statuses of commands.
const (
	exitFailed    = 1 // the daemon is unreachable, or the request failed
	exitUsage     = 2 // the command line is invalid; no request was sent
	exitNoSuchKey = 3 // the key does not exist
)

// defaultPatience is the default of -timeout. It is longer than api.WriteTimeout, so that a daemon
// that rejects a write after that time can still report the cause.
const defaultPatience = writeWait + 5*time.Second

// nodeVar is the environment variable that sets the default of -http.
const nodeVar = "KV_HTTP"

// command is a subcommand of kv that uses a running daemon.
type command struct {
	name    string
	args    string // as in the usage line; those in brackets are optional
	summary string
	run     func(*caller, context.Context) error
}

// commands lists the commands in the order of the help text. Each prints only its result. With
// -json, that is one JSON value, or for watch one per line.
var commands = []command{
	{"members", "", "list each cluster member's name, gossip address, and state", (*caller).members},
	{"status", "", "show the status of the node and its data", (*caller).status},
	{"get", "KEY", "print the raw value of a key; on a terminal, escape control characters and add a newline", (*caller).get},
	{"put", "KEY [VALUE]", "write a value; without VALUE, read it from standard input", (*caller).put},
	{"delete", "KEY", "delete a key, if it exists", (*caller).delete},
	{"watch", "[PREFIX]", "print the keys that begin with PREFIX, then each change, one per line", (*caller).watch},
	{"explain", "KEY [NODE]", "explain why NODE does or does not show a key (default: the node at -http)", (*caller).explain},
	{"backup", "FILE", "verify and save a backup (- for standard output); the node must run with -data", (*caller).backup},
	importCommand,
}

const exitStatusHelp = `Exit status: 0 for success, 1 if the node cannot be reached or the request failed,
2 if the command line is invalid, 3 if there is no such key.
`

// usageError is an error in the command line.
type usageError string

func (m usageError) Error() string { return string(m) }

// errAbsent reports that a key does not exist. Its text is the error message of the 404 response,
// which lets a client tell a missing key from a missing route.
var errAbsent = errors.New("no such key")

// commandFirst reports whether args are the command line of a command rather than a daemon. If so,
// it returns them with the name of the command in front of any flags that preceded it.
func commandFirst(args []string) ([]string, bool) {
	if len(args) > 0 && !strings.HasPrefix(args[0], "-") {
		return args, true
	}
	daemon := flagSet(new(options), new(rawFlags)) // it includes the boolean flags of commands
	for i := 0; i < len(args); i++ {
		name, isFlag := strings.CutPrefix(args[i], "-")
		if !isFlag {
			known := slices.ContainsFunc(commands, func(cmd command) bool { return cmd.name == name })
			return slices.Concat(args[i:i+1], args[:i], args[i+1:]), known
		}
		name = strings.TrimPrefix(name, "-")
		f := daemon.Lookup(name)
		alone := name == "" || name == "h" || name == "help" || strings.Contains(name, "=") || f != nil && isBoolFlag(f.Value)
		if !alone {
			i++ // skip the flag's value
		}
	}
	return nil, false
}

// runCommand runs the command named by args[0], and returns the exit status.
func runCommand(ctx context.Context, args []string, stdin io.Reader, stdout, stderr io.Writer) int {
	var names []string
	for _, cmd := range commands {
		if cmd.name == args[0] {
			return cmd.execute(ctx, args[1:], &caller{stdin: stdin, stdout: stdout}, stderr)
		}
		names = append(names, cmd.name)
	}
	fmt.Fprintf(stderr, "kv: unknown command %q: want one of %s (see kv -help)\n", args[0], strings.Join(names, ", "))
	return exitUsage
}

// execute parses the arguments, runs the command and reports its error.
func (cmd command) execute(ctx context.Context, args []string, c *caller, stderr io.Writer) int {
	err := c.parse(cmd, args)
	if errors.Is(err, flag.ErrHelp) {
		cmd.usage(c.stdout)
		return 0
	}
	if err == nil {
		for _, warning := range c.warnings {
			report(stderr, "kv %s: warning: %s", cmd.name, warning)
		}
		err = c.execute(ctx, cmd)
	}
	if err == nil {
		return 0
	}
	status, hint := exitFailed, ""
	var usageErr usageError
	switch {
	case errors.As(err, &usageErr):
		status, hint = exitUsage, fmt.Sprintf(" (see kv %s -help)", cmd.name)
	case errors.Is(err, errAbsent):
		status = exitNoSuchKey
	}
	report(stderr, "kv %s: %v%s", cmd.name, err, hint)
	return status
}

// defaultNode returns the address that a command uses without -http.
func defaultNode() string { return cmp.Or(getenv(nodeVar), defaultHTTP) }

// flagSet returns the flags of a command.
func (c *caller) flagSet(cmd command) *flag.FlagSet {
	fs := flag.NewFlagSet("kv", flag.ContinueOnError)
	fs.SetOutput(io.Discard) // command.execute prints errors itself
	fs.StringVar(&c.addr, "http", defaultNode(), "`host:port` or URL of the node's HTTP API; the environment variable "+nodeVar+" sets the default")
	fs.BoolVar(&c.json, "json", false, "print JSON, with values in base64")
	durationVar(fs, &c.timeout, "timeout", defaultPatience, "maximum `time` to wait for data from the node; does not apply once a watch has started")
	c.tls.set(fs)
	if cmd.name == "put" {
		fs.StringVar(&c.ttl, "ttl", "", "`time` after which the value expires, such as 30s or 7d")
	}
	if cmd.name == "put" || cmd.name == "delete" || cmd.name == "import" {
		fs.StringVar(&c.confirm, "confirm", "", "wait until this many `nodes` have the write: a number, majority, or all")
	}
	return fs
}

// parse parses the arguments after the name of a command. Flags may appear anywhere before --.
func (c *caller) parse(cmd command, args []string) error {
	fs := c.flagSet(cmd)
	auditFlags(fs, &c.warnings)
	for len(args) > 0 {
		if err := fs.Parse(args); errors.Is(err, flag.ErrHelp) {
			return err
		} else if err != nil {
			if strings.HasPrefix(err.Error(), "invalid value") {
				return usageError(err.Error())
			}
			return usageError(err.Error() + "; put -- before it if it is not a flag")
		}
		rest := fs.Args()
		if used := len(args) - len(rest); used > 0 && args[used-1] == "--" {
			c.args = append(c.args, rest...)
			break
		}
		if len(rest) > 0 {
			c.args = append(c.args, rest[0])
			rest = rest[1:]
		}
		args = rest
	}
	words := strings.Fields(cmd.args)
	if required := len(words) - strings.Count(cmd.args, "["); len(c.args) < required || len(c.args) > len(words) {
		return usageError(fmt.Sprintf("want %s, got %d arguments", cmp.Or(cmd.args, "none"), len(c.args)))
	}
	return c.check()
}

// check validates the flags that all commands have.
func (c *caller) check() error {
	switch addr, err := parseAddress(c.addr, 1); {
	case err != nil:
		return usageError(fmt.Sprintf("-http or %s: %v", nodeVar, err))
	case addr.scheme == "http" && c.tls.ca != "":
		return usageError(fmt.Sprintf("-http or %s: an http URL cannot be combined with -tls-ca or %s; use https", nodeVar, envCA))
	}
	if err := c.tls.checkClient(); err != nil {
		return usageError(fmt.Sprintf("%v; you can also set %s, %s, and %s", err, envCert, envKey, envCA))
	}
	if c.timeout <= 0 {
		return usageError(fmt.Sprintf("-timeout: want more than 0, got %v", c.timeout))
	}
	return nil
}

// usage prints the help for one command.
func (cmd command) usage(w io.Writer) {
	fmt.Fprintf(w, "usage: kv %s\n\n%s%s.\n\nflags:\n", strings.TrimSpace(cmd.name+" [flags] "+cmd.args), strings.ToUpper(cmd.summary[:1]), cmd.summary[1:])
	fs := new(caller).flagSet(cmd)
	fs.SetOutput(w)
	fs.PrintDefaults()
	io.WriteString(w, "\n"+exitStatusHelp)
}
