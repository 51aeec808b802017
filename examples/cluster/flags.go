package main

import (
	"errors"
	"flag"
	"fmt"
	"io"
	"regexp"
	"strconv"
	"strings"
	"time"
)

// warnAboutFlags prints a warning for each flag in args that is empty or overrides an earlier value.
// fs must already have parsed args without an error.
func warnAboutFlags(fs *flag.FlagSet, args []string, stderr io.Writer) {
	again := flag.NewFlagSet("", flag.ContinueOnError)
	fs.VisitAll(func(f *flag.Flag) {
		seen := false
		check := func(value string) error {
			if seen {
				fmt.Fprintf(stderr, "cluster: warning: -%s is given more than once; only the last value is used\n", f.Name)
			}
			if seen = true; strings.TrimSpace(value) == "" {
				fmt.Fprintf(stderr, "cluster: warning: -%s has an empty value\n", f.Name)
			}
			return nil
		}
		if _, ok := f.Value.(interface{ IsBoolFlag() bool }); ok {
			again.BoolFunc(f.Name, "", check)
		} else {
			again.Func(f.Name, "", check)
		}
	})
	_ = again.Parse(args) // it accepts all that fs does
}

// parseDuration is time.ParseDuration with the additional unit d, which is 24 hours.
func parseDuration(text string) (time.Duration, error) {
	d, err := time.ParseDuration(regexp.MustCompile(`[0-9.]+d`).ReplaceAllStringFunc(text, func(days string) string {
		n, err := strconv.ParseFloat(strings.TrimSuffix(days, "d"), 64)
		if err != nil {
			return days // ParseDuration rejects it
		}
		return strconv.FormatFloat(24*n, 'f', -1, 64) + "h"
	}))
	if err != nil {
		return 0, errors.New("want a duration with a unit, such as 30s, 10m, 12h, or 7d")
	}
	return d, nil
}
