// Package flagutil has the flag types that the kv daemon and its commands share, and warns about
// likely mistakes on a command line.
package flagutil

import (
	"cmp"
	"errors"
	"flag"
	"fmt"
	"strconv"
	"strings"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/examples/kv/internal/parse"
)

// durationValue is a flag.Value for parse.Duration.
type durationValue time.Duration

// DurationVar is like fs.DurationVar, but the flag also accepts days.
func DurationVar(fs *flag.FlagSet, p *time.Duration, name string, value time.Duration, usage string) {
	*p = value
	fs.Var((*durationValue)(p), name, usage)
}

func (v *durationValue) String() string { return time.Duration(*v).String() }

func (v *durationValue) Set(text string) error {
	d, err := parse.Duration(text)
	*v = durationValue(d)
	return err
}

// Size is a flag.Value for parse.Size.
type Size int64

func (v *Size) String() string { return strconv.FormatInt(int64(*v), 10) }

func (v *Size) Set(text string) error {
	n, err := parse.Size(text)
	*v = Size(n)
	return err
}

// List is a flag.Value for parse.List. Each use of the flag adds to the list.
type List []string

func (v *List) String() string { return strings.Join(*v, ",") }

func (v *List) Set(text string) error {
	*v = append(*v, parse.List(text)...)
	return nil
}

// Audit makes fs add to warnings whenever it parses a value that is probably a mistake: an empty
// one, or one that replaces a different value. Both stay accepted, because scripts rely on them.
// It also makes fs reject a value that seems to be a misplaced secret.
func Audit(fs *flag.FlagSet, warnings *[]string) {
	fs.VisitAll(func(f *flag.Flag) {
		f.Value = &auditedValue{Value: f.Value, name: f.Name, warnings: warnings}
	})
}

// auditedValue implements Audit. Its warnings never show a value, which may be a secret.
type auditedValue struct {
	flag.Value
	name     string
	warnings *[]string
	set      bool
}

func (v *auditedValue) IsBoolFlag() bool { return IsBool(v.Value) }

func (v *auditedValue) Set(text string) error {
	if err := checkValue(v.name, text); err != nil {
		return err
	}
	previous := v.String()
	if err := v.Value.Set(text); err != nil {
		return err
	}
	if _, adds := v.Value.(*List); v.set && !adds && v.String() != previous {
		*v.warnings = append(*v.warnings, fmt.Sprintf("-%s is given more than once; only the last value is used", v.name))
	}
	v.set = true
	if strings.Trim(text, parse.ListSeparators) == "" {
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
	"access":     "every program on this host can read and write",
	"data":       "keys are kept only in memory",
	"allow-host": "it lists no host names",
}

// IsBool reports whether a flag takes no separate argument.
func IsBool(v flag.Value) bool {
	b, ok := v.(interface{ IsBoolFlag() bool })
	return ok && b.IsBoolFlag()
}

// TLSFiles holds the flags -tls-cert, -tls-key, and -tls-ca.
type TLSFiles struct{ Cert, Key, CA string }

// CheckDaemon returns an error if a daemon lacks one of the flags that it needs.
func (f TLSFiles) CheckDaemon() error {
	if f.CA != "" && f.Cert == "" && f.Key == "" {
		return errors.New("-tls-ca: needs -tls-cert and -tls-key")
	}
	return f.checkPair()
}

// CheckClient returns an error if a command lacks one of the flags that it needs.
func (f TLSFiles) CheckClient() error {
	if f.CA == "" && f.Cert != "" && f.Key != "" {
		return errors.New("-tls-cert and -tls-key: also need -tls-ca")
	}
	return f.checkPair()
}

// CheckFiles calls CheckFile for each flag.
func (f TLSFiles) CheckFiles() error {
	return cmp.Or(CheckFile("tls-cert", f.Cert), CheckFile("tls-key", f.Key), CheckFile("tls-ca", f.CA))
}

func (f TLSFiles) checkPair() error {
	if (f.Cert == "") != (f.Key == "") {
		return errors.New("-tls-cert and -tls-key: must be set together")
	}
	return nil
}
