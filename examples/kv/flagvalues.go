package main

import (
	"flag"
	"fmt"
	"strconv"
	"strings"
	"time"
)

// durationValue is a flag.Value for parseDuration.
type durationValue time.Duration

func durationVar(fs *flag.FlagSet, p *time.Duration, name string, value time.Duration, usage string) {
	*p = value
	fs.Var((*durationValue)(p), name, usage)
}

func (v *durationValue) String() string { return time.Duration(*v).String() }

func (v *durationValue) Set(text string) error {
	d, err := parseDuration(text)
	*v = durationValue(d)
	return err
}

// sizeValue is a flag.Value for parseSize.
type sizeValue int64

func (v *sizeValue) String() string { return strconv.FormatInt(int64(*v), 10) }

func (v *sizeValue) Set(text string) error {
	n, err := parseSize(text)
	*v = sizeValue(n)
	return err
}

// listValue is a flag.Value for splitList. Each use of the flag adds to the list.
type listValue []string

func (v *listValue) String() string { return strings.Join(*v, ",") }

func (v *listValue) Set(text string) error {
	*v = append(*v, splitList(text)...)
	return nil
}

// splitList splits text at commas and white space, and ignores them at either end. Two commas in a
// row suggest an unset variable, so they yield an empty item for the caller to reject.
func splitList(text string) (items []string) {
	if text = strings.Trim(text, listSeparators); text == "" {
		return nil
	}
	for part := range strings.SplitSeq(text, ",") {
		words := strings.Fields(part)
		if len(words) == 0 {
			words = []string{""}
		}
		items = append(items, words...)
	}
	return items
}

const listSeparators = ", \t\r\n"

// auditFlags makes fs add to warnings whenever it parses a value that is probably a mistake: an
// empty one, or one that replaces a different value. Both stay accepted, because scripts rely on them.
func auditFlags(fs *flag.FlagSet, warnings *[]string) {
	fs.VisitAll(func(f *flag.Flag) {
		f.Value = &auditedValue{Value: f.Value, name: f.Name, warnings: warnings}
	})
}

// auditedValue implements auditFlags. Its warnings never show a value, which may be a secret.
type auditedValue struct {
	flag.Value
	name     string
	warnings *[]string
	set      bool
}

func (v *auditedValue) IsBoolFlag() bool { return isBoolFlag(v.Value) }

func (v *auditedValue) Set(text string) error {
	previous := v.String()
	if err := v.Value.Set(text); err != nil {
		return err
	}
	if _, adds := v.Value.(*listValue); v.set && !adds && v.String() != previous {
		*v.warnings = append(*v.warnings, fmt.Sprintf("-%s is given more than once; only the last value is used", v.name))
	}
	v.set = true
	if strings.Trim(text, listSeparators) == "" {
		warning := fmt.Sprintf("-%s has an empty value; is a variable unset?", v.name)
		if effect := emptyEffects[v.name]; effect != "" && text == "" {
			warning += " Without a value, " + effect
		}
		*v.warnings = append(*v.warnings, warning)
	}
	return nil
}

// emptyEffects describes what is lost if a flag is empty.
var emptyEffects = map[string]string{
	"key":        "it does not encrypt gossip",
	"key-file":   "it does not encrypt gossip",
	"access":     "anyone who can reach -http can read and write",
	"data":       "keys are kept only in memory",
	"allow-host": "it does not restrict host names",
}

// isBoolFlag reports whether a flag takes no separate argument.
func isBoolFlag(v flag.Value) bool {
	b, ok := v.(interface{ IsBoolFlag() bool })
	return ok && b.IsBoolFlag()
}
