package main

import (
	"flag"
	"os"
	"regexp"
	"slices"
	"strings"

	"github.com/insecure-scuttlebutt/scuttlebutt/examples/kv/internal/cli"
	"github.com/insecure-scuttlebutt/scuttlebutt/examples/kv/internal/flagutil"
)

// readEnv sets the flags that are not on the command line from their KV_ variables. A daemon and
// its commands often share an environment, so each ignores the variables of the other.
func (o *options) readEnv(fs *flag.FlagSet) (err error) {
	skip := []string{"version"} // images and build scripts set KV_VERSION to a version number
	if flagutil.IsSet(fs, "key") || flagutil.IsSet(fs, "key-file") {
		skip = append(skip, "key", "key-file") // they are two forms of one setting
	}
	// Commands need KV_TLS_CA to reach a daemon that uses TLS only for HTTP. If that daemon read the
	// variable too, it would switch its gossip to TLS and lose its cluster.
	if flagutil.IsSet(fs, "tls-cert") || flagutil.Getenv(flagutil.Variable("tls-cert")) == "" {
		skip = append(skip, "tls-ca")
		if !flagutil.IsSet(fs, "tls-ca") && flagutil.Getenv(flagutil.Variable("tls-ca")) != "" {
			o.warnings = append(o.warnings, "gossip does not use TLS: a daemon reads KV_TLS_CA only if its certificate comes from KV_TLS_CERT; otherwise, pass -tls-ca")
		}
	}
	o.env, err = flagutil.ReadEnv(fs, skip...)
	o.warnings = slices.Concat(o.warnings, flagutil.EmptyVariables(fs), unknownVariables(fs), commentedVariables(o.env))
	return err
}

var trailingComment = regexp.MustCompile(`\s#`)

// commentedVariables returns a warning for each variable that seems to end with a comment. In their
// environment files, systemd and Docker treat it as part of the value.
func commentedVariables(env flagutil.Env) (warnings []string) {
	for _, name := range env {
		variable := flagutil.Variable(name)
		if trailingComment.MatchString(flagutil.Getenv(variable)) {
			warnings = append(warnings, "the value of "+variable+" includes a # and the text after it; put a comment on a line of its own")
		}
	}
	return warnings
}

// serviceVariable matches the variables that Kubernetes adds to a pod for a Service whose name is kv
// or begins with kv-, such as KV_PORT, KV_SERVICE_HOST, and KV_PEERS_PORT_7946_UDP_ADDR.
var serviceVariable = regexp.MustCompile(`_(SERVICE_HOST|SERVICE_PORT(_.+)?|PORT(_[0-9]+_.+)?)$`)

var variableName = regexp.MustCompile(`^\w+`)

// unknownVariables returns a warning for each KV_ variable that may be misspelled. The warnings never
// show a value, which may be a secret.
func unknownVariables(fs *flag.FlagSet) (warnings []string) {
	known := map[string]bool{cli.EnvToken: true}
	for _, set := range []*flag.FlagSet{fs, cli.Flags()} {
		set.VisitAll(func(f *flag.Flag) { known[flagutil.Variable(f.Name)] = true })
	}
	for _, entry := range os.Environ() {
		name, _, _ := strings.Cut(entry, "=")
		if strings.HasPrefix(name, flagutil.EnvPrefix) && !known[name] && !serviceVariable.MatchString(name) {
			shown := variableName.FindString(name) // in "KV_KEY: a2V5==", the name includes the key
			warnings = append(warnings, "ignoring the environment variable "+shown+", which matches no flag")
		}
	}
	return warnings
}
