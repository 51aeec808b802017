package secure

import (
	"strings"
	"testing"
)

func TestCheckField(t *testing.T) {
	if err := CheckLayout(); err != nil {
		t.Fatal(err)
	}
	for name, err := range map[string]error{
		"Renamed": checkField[struct{ Other int }, int]("Renamed"),
		"Retyped": checkField[struct{ Retyped string }, int]("Retyped"),
	} {
		if err == nil || !strings.Contains(err.Error(), "field "+name) {
			t.Errorf("checkField(%q) = %v, want an error that names the field", name, err)
		}
	}
}
