// Package cli has the command-line handling that the subcommands of bench share.
package cli

import (
	"errors"
	"flag"
	"fmt"
	"io"
	"os"
	"runtime/pprof"
)

// A UsageError reports an invalid command line. It makes bench exit with status 2.
type UsageError struct{ error }

func (e UsageError) Unwrap() error { return e.error }

// Usagef returns a [UsageError] with a formatted message.
func Usagef(format string, args ...any) error {
	return UsageError{fmt.Errorf(format, args...)}
}

// Parse parses a subcommand's flags. With -h, it prints about and the flags to stdout and returns
// [flag.ErrHelp]. Any other error is a [UsageError].
func Parse(fs *flag.FlagSet, args []string, about string, stdout io.Writer) error {
	fs.SetOutput(io.Discard)
	err := fs.Parse(args)
	switch {
	case errors.Is(err, flag.ErrHelp):
		io.WriteString(stdout, about)
		fs.SetOutput(stdout)
		fs.PrintDefaults()
		return flag.ErrHelp
	case err != nil:
		return Usagef("%s: %w", fs.Name(), err)
	case fs.NArg() > 0:
		return Usagef("%s: unexpected argument %q", fs.Name(), fs.Arg(0))
	}
	return nil
}

// StartProfile writes a CPU profile to the named file until stop is called. It does nothing if the
// name is empty.
func StartProfile(name string) (stop func() error, err error) {
	if name == "" {
		return func() error { return nil }, nil
	}
	f, err := os.Create(name)
	if err != nil {
		return nil, Usagef("-cpuprofile: %w", err)
	}
	if err := pprof.StartCPUProfile(f); err != nil {
		return nil, errors.Join(err, f.Close())
	}
	return func() error {
		pprof.StopCPUProfile()
		return f.Close()
	}, nil
}

// TargetsFlag defines the flag -targets.
func TargetsFlag(fs *flag.FlagSet, p *bool) {
	fs.BoolVar(p, "targets", false, "also print whether the results meet the project's targets")
}

// Given reports whether the command line has set the named flag.
func Given(fs *flag.FlagSet, name string) (given bool) {
	fs.Visit(func(f *flag.Flag) { given = given || f.Name == name })
	return given
}
