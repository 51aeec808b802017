package main

import (
	"flag"
	"fmt"
	"io"
	"regexp"
	"strings"
)

// warnAboutFlags prints a warning for each flag in args that is empty or overrides an earlier value.
// fs must already have parsed args without an error.
func warnAboutFlags(fs *flag.FlagSet, args []string, stderr io.Writer) {
	again := flag.NewFlagSet("", flag.ContinueOnError)
	fs.VisitAll(func(f *flag.Flag) {
		seen := false
		check := func(value string) error {
			if seen && f.Name != "join" {
				fmt.Fprintf(stderr, "counter: warning: -%s is given more than once; only the last value is used\n", f.Name)
			}
			if seen = true; strings.TrimSpace(value) == "" {
				fmt.Fprintf(stderr, "counter: warning: -%s has an empty value\n", f.Name)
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
