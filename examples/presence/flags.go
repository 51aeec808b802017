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
			if seen && f.Name != "join" {
				fmt.Fprintf(stderr, "presence: warning: -%s is given more than once; only the last value is used\n", f.Name)
			}
			if seen = true; strings.TrimSpace(value) == "" {
				fmt.Fprintf(stderr, "presence: warning: -%s has an empty value\n", f.Name)
			}
			return nil
		}
		again.Func(f.Name, "", check)
	})
	_ = again.Parse(args) // it accepts all that fs does
}

// splitList splits text at commas and white space, and ignores them at either end. Two commas in a
// row yield an empty item for the caller to reject.
func splitList(text string) []string {
	if text = strings.Trim(text, ", \t\r\n"); text == "" {
		return nil
	}
	return regexp.MustCompile(`\s*,\s*|\s+`).Split(text, -1)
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
