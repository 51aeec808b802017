package flagutil

import (
	"cmp"
	"flag"
	"fmt"
	"os"
	"regexp"
	"slices"
	"strings"

	"github.com/insecure-scuttlebutt/scuttlebutt/examples/kv/internal/parse"
)

// EnvPrefix begins the names of all environment variables of kv.
const EnvPrefix = "KV_"

// Variable returns the environment variable for a flag, such as KV_LOG_LEVEL for log-level.
func Variable(name string) string {
	return EnvPrefix + strings.ToUpper(strings.ReplaceAll(name, "-", "_"))
}

// Getenv returns an environment variable without the byte order mark, white space, and quotes that
// surround it when it was set from a file.
func Getenv(name string) string { return parse.Unquote(parse.Trim(os.Getenv(name))) }

// IsSet reports whether a flag has been set.
func IsSet(fs *flag.FlagSet, name string) (set bool) {
	fs.Visit(func(f *flag.Flag) { set = set || f.Name == name })
	return set
}

// Env lists the flags whose values came from the environment.
type Env []string

// ReadEnv sets the flags that are not on the parsed command line from their variables, except for
// the flags in skip. An empty variable counts as unset. If a value is invalid, ReadEnv still sets
// the other flags, and returns an error that names the variable.
func ReadEnv(fs *flag.FlagSet, skip ...string) (env Env, err error) {
	fs.VisitAll(func(f *flag.Flag) {
		text := Getenv(Variable(f.Name))
		if text == "" || IsSet(fs, f.Name) || slices.Contains(skip, f.Name) {
			return
		}
		switch setErr := fs.Set(f.Name, text); {
		case setErr == nil:
			env = append(env, f.Name)
		case IsBool(f.Value):
			err = cmp.Or(err, fmt.Errorf("%s: want true or false", Variable(f.Name)))
		default:
			err = cmp.Or(err, fmt.Errorf("%s: invalid value: %w", Variable(f.Name), setErr))
		}
	})
	return env, err
}

// String returns the names of the variables, separated by commas.
func (e Env) String() string {
	var names []string
	for _, name := range e {
		names = append(names, Variable(name))
	}
	return strings.Join(names, ", ")
}

var flagMention = regexp.MustCompile(`(^| )-[a-z][a-z-]*`)

// Rename replaces the flags that a message mentions with the variables that set them, unless the
// message already names the variable.
func (e Env) Rename(message string) string {
	return flagMention.ReplaceAllStringFunc(message, func(mention string) string {
		space, name, _ := strings.Cut(mention, "-")
		if !slices.Contains(e, name) || strings.Contains(message, Variable(name)) {
			return mention
		}
		return space + Variable(name)
	})
}

// EmptyVariables returns a warning for each empty variable that leaves a protection off, such as
// encryption or access control.
func EmptyVariables(fs *flag.FlagSet) (warnings []string) {
	fs.VisitAll(func(f *flag.Flag) {
		name, effect := Variable(f.Name), emptyEffects[f.Name]
		if _, ok := os.LookupEnv(name); ok && effect != "" && Getenv(name) == "" && !IsSet(fs, f.Name) {
			warnings = append(warnings, fmt.Sprintf("%s is empty. Without a value, %s", name, effect))
		}
	})
	return warnings
}
