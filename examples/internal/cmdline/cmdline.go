// Package cmdline has the command-line helpers that the small example programs share.
package cmdline

import (
	"errors"
	"flag"
	"fmt"
	"io"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/textfile"
)

// Parse parses args, which may hold only flags. With -h, it prints help and the flags to stdout and
// returns [flag.ErrHelp].
func Parse(fs *flag.FlagSet, args []string, help string, stdout io.Writer) error {
	fs.SetOutput(io.Discard)
	err := fs.Parse(args)
	switch {
	case errors.Is(err, flag.ErrHelp):
		io.WriteString(stdout, help)
		fs.SetOutput(stdout)
		fs.PrintDefaults()
	case err == nil && fs.NArg() > 0:
		return fmt.Errorf("unexpected argument at position %d", len(args)-fs.NArg()+1) // it may be a secret
	}
	return err
}

// Warn prints a warning for each flag in args that is empty or, unless it is repeatable, overrides
// an earlier value. fs must already have parsed args without an error.
func Warn(fs *flag.FlagSet, args []string, stderr io.Writer, repeatable ...string) {
	again := flag.NewFlagSet("", flag.ContinueOnError)
	fs.VisitAll(func(f *flag.Flag) {
		seen := false
		check := func(value string) error {
			if seen && !slices.Contains(repeatable, f.Name) {
				fmt.Fprintf(stderr, "%s: warning: -%s is given more than once; only the last value is used\n", fs.Name(), f.Name)
			}
			seen = true
			if strings.TrimSpace(value) == "" {
				fmt.Fprintf(stderr, "%s: warning: -%s has an empty value\n", fs.Name(), f.Name)
			}
			return nil
		}
		if _, ok := f.Value.(interface{ IsBoolFlag() bool }); ok {
			again.BoolFunc(f.Name, "", check)
		} else {
			again.Func(f.Name, "", check)
		}
	})
	_ = again.Parse(args) // cannot fail, because fs accepted args
}

// KeyFile defines the flag -key-file. Once fs is parsed, the returned function reads the keys for
// gossip.Config.Keys, which are nil without the flag.
func KeyFile(fs *flag.FlagSet) (read func() ([][]byte, error)) {
	// The flag does not read the file itself, because package flag would quote a misplaced key.
	name := fs.String("key-file", "", "`file` with the key that all nodes share, as from openssl rand -hex 32; required unless -bind is a loopback address")
	return func() ([][]byte, error) {
		if *name == "" {
			return nil, nil
		}
		keys, err := textfile.ReadKeys(*name)
		if err != nil {
			return nil, fmt.Errorf("-key-file: %w", err)
		}
		return keys, nil
	}
}

// AllowHost defines the flag -allow-host, which appends to names.
func AllowHost(fs *flag.FlagSet, names *[]string) {
	fs.Func("allow-host", "comma-separated host `names` that HTTP clients may use, besides localhost and IP addresses; may be repeated", func(list string) error {
		*names = append(*names, SplitList(list)...)
		return nil
	})
}

// ParseDuration is time.ParseDuration with the additional unit d, which is 24 hours.
func ParseDuration(text string) (time.Duration, error) {
	d, err := time.ParseDuration(regexp.MustCompile(`[0-9.]+d`).ReplaceAllStringFunc(text, func(days string) string {
		n, err := strconv.ParseFloat(strings.TrimSuffix(days, "d"), 64)
		if err != nil {
			return days // time.ParseDuration rejects it
		}
		return strconv.FormatFloat(24*n, 'f', -1, 64) + "h"
	}))
	if err != nil {
		return 0, errors.New("want a duration with a unit, such as 30s, 10m, 12h, or 7d")
	}
	return d, nil
}

// SplitList splits text at commas and white space, and ignores them at either end. Two commas in a
// row yield an empty item for the caller to reject.
func SplitList(text string) []string {
	text = strings.Trim(text, ", \t\r\n")
	if text == "" {
		return nil
	}
	return regexp.MustCompile(`\s*,\s*|\s+`).Split(text, -1)
}
