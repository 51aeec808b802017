package original

import (
	"slices"
	"testing"
)

func TestCompareStringsFollowsUTF16(t *testing.T) {
	parts := []string{"", "a", "é", "ê", `\ud83d`, `\ude00`, "😀", "😁", `\uffff`}
	var names []string
	for _, a := range parts {
		for _, b := range parts {
			names = append(names, unquote([]byte(`"`+a+b+`"`)), unquote([]byte(`"`+a+b+`😀😀a"`)))
		}
	}
	for _, a := range names {
		for _, b := range names {
			if got, want := compareStrings(a, b), slices.Compare(units(a), units(b)); got != want {
				t.Errorf("compareStrings(%q, %q) = %d, want %d", a, b, got, want)
			}
		}
	}
}
