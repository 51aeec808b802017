package flagutil

import (
	"errors"
	"flag"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"

	"github.com/insecure-scuttlebutt/scuttlebutt/examples/kv/internal/parse"
)

// Any argument or variable may be a misplaced key or token. So an error names a flag or a position
// instead of quoting text that it rejects, and text that looks like a secret is rejected before it
// can reach a log.

var (
	// invalidValue matches the start of package flag's error for a value that a flag rejects.
	invalidValue = regexp.MustCompile(`^invalid (?:boolean )?value "(?:\\.|[^"\\])*" for (?:flag )?`)
	// harmlessError matches the other errors of package flag, if they show only a name or a number.
	harmlessError = regexp.MustCompile(`^flag [a-z ]+: -([a-zA-Z][a-z_-]{0,18}|[0-9.]{1,6}|[A-Z-]{1,18})$`)
)

// Parse is like fs.Parse, but its errors never show a value.
func Parse(fs *flag.FlagSet, args []string) error {
	err := fs.Parse(args)
	switch {
	case err == nil, errors.Is(err, flag.ErrHelp), harmlessError.MatchString(err.Error()):
		return err
	case invalidValue.MatchString(err.Error()):
		return errors.New(invalidValue.ReplaceAllString(err.Error(), "invalid value for "))
	}
	return errors.New("an argument begins with -, but is not a flag")
}

// encodedSecret matches the usual forms of keys and generated tokens: hex, and padded base64. They
// may have been pasted along with their variable, as in KV_TOKEN=.
var encodedSecret = regexp.MustCompile(`^(KV_[A-Z_]+=)?((0x)?[0-9a-fA-F]{32,}|[A-Za-z0-9+/_-]{22,}==?)$`)

// CheckNoSecret returns an error if text looks like a key or a token, and names no file.
func CheckNoSecret(text string) error {
	isPEM := strings.Contains(text, "-----BEGIN")
	if !isPEM && !slices.ContainsFunc(parse.List(text), encodedSecret.MatchString) {
		return nil
	}
	if _, err := os.Lstat(text); err == nil {
		return nil
	}
	return errors.New("this looks like a key, a token, or the contents of a file; if it is the name of a file, put ./ before it")
}

// freeFormFlags may hold any text, such as a machine's ID in hex.
var freeFormFlags = []string{"key", "name", "cluster", "zone", "tls-shared-name", "prefix"}

// checkValue returns an error if the value of a flag seems to be a misplaced secret.
func checkValue(name, text string) error {
	if strings.HasPrefix(text, "-key=") || strings.HasPrefix(text, "--key=") {
		return errors.New("found the flag -key in its place; is a variable unset?")
	}
	if slices.Contains(freeFormFlags, name) {
		return nil
	}
	return CheckNoSecret(text)
}

// WithoutPath removes the path from the error of a file that cannot be opened, because the path may
// be a misplaced secret. It keeps a path whose directory exists, unless that is the root or the
// working directory.
func WithoutPath(err error) error {
	pathErr, ok := errors.AsType[*fs.PathError](err)
	if !ok {
		return err
	}
	dir := filepath.Dir(pathErr.Path)
	isTopLevel := dir == filepath.Dir(dir) // base64 can begin with a slash
	if _, statErr := os.Stat(dir); statErr == nil && !isTopLevel {
		return err
	}
	return &fs.PathError{Op: pathErr.Op, Path: "the given file", Err: pathErr.Err}
}

// CheckFile returns an error if the value of a flag names no file. It accepts an empty value. After
// it has succeeded, other errors can safely show that value.
func CheckFile(flagName, value string) error {
	if value == "" {
		return nil
	}
	if _, err := os.Stat(value); err != nil {
		return fmt.Errorf("-%s: %w", flagName, WithoutPath(err))
	}
	return nil
}
