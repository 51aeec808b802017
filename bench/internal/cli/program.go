package cli

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"io"
	"os"
	"os/signal"
	"strings"
	"syscall"
)

// A Command is a subcommand. Run returns [flag.ErrHelp] after printing help, and a [UsageError] for
// an invalid command line.
type Command struct {
	Name, Summary string
	Run           func(ctx context.Context, args []string, stdout, stderr io.Writer) error
}

// A Program is a command-line program with subcommands.
type Program struct {
	Name     string
	About    string    // start of the help
	Commands []Command // in the order in which the help shows them
}

// Main runs the program with the arguments of the process, and exits.
func (p Program) Main() {
	// The first signal stops the run; a second one ends the process at once.
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	context.AfterFunc(ctx, stop)
	os.Exit(p.Run(ctx, os.Args[1:], os.Stdout, os.Stderr))
}

// Run runs the program and returns its exit status.
func (p Program) Run(ctx context.Context, args []string, stdout, stderr io.Writer) int {
	err := p.dispatch(ctx, args, stdout, stderr)
	switch {
	case err == nil, errors.Is(err, flag.ErrHelp):
		return 0
	case errors.As(err, new(UsageError)):
		fmt.Fprintf(stderr, "%s: %v\n", p.Name, err)
		return 2
	case ctx.Err() != nil:
		fmt.Fprintf(stderr, "%s: interrupted\n", p.Name)
		return 130
	default:
		fmt.Fprintf(stderr, "%s: %v\n", p.Name, err)
		return 1
	}
}

// dispatch calls the subcommand that the first argument names.
func (p Program) dispatch(ctx context.Context, args []string, stdout, stderr io.Writer) error {
	var names []string
	for _, c := range p.Commands {
		names = append(names, c.Name)
	}
	if len(args) == 0 {
		return Usagef("missing subcommand: want one of %s (see %s -h)", strings.Join(names, ", "), p.Name)
	}
	switch args[0] {
	case "-h", "-help", "--help", "help":
		p.printHelp(stdout)
		return flag.ErrHelp
	}
	for _, c := range p.Commands {
		if c.Name == args[0] {
			return c.Run(ctx, args[1:], stdout, stderr)
		}
	}
	return Usagef("unknown subcommand %q: want one of %s", args[0], strings.Join(names, ", "))
}

func (p Program) printHelp(w io.Writer) {
	fmt.Fprintf(w, "%s\n\nusage: %s subcommand [flags]\n\n", p.About, p.Name)
	for _, c := range p.Commands {
		fmt.Fprintf(w, "  %-10s %s\n", c.Name, c.Summary)
	}
	fmt.Fprintf(w, "\nRun %s subcommand -h to list a subcommand's flags.\n", p.Name)
}
