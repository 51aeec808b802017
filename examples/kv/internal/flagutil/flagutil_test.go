package flagutil

import (
	"flag"
	"slices"
	"testing"
)

func TestAudit(t *testing.T) {
	var list List
	var warnings []string
	fs := flag.NewFlagSet("", flag.ContinueOnError)
	fs.Var(&list, "list", "")
	fs.Var(new(Size), "size", "")
	fs.Bool("bool", false, "")
	Audit(fs, &warnings)
	err := fs.Parse([]string{"-bool", "-list", "a,b", "-list", "", "-list", "c", "-size", "1k", "-size", "1000", "-size", "2"})
	want := []string{"-list has an empty value; is a variable unset?", "-size is given more than once; only the last value is used"}
	if err != nil || list.String() != "a,b,c" || !slices.Equal(warnings, want) {
		t.Errorf("got list %q, warnings %q, %v; want a,b,c and %q", list, warnings, err, want)
	}
}
