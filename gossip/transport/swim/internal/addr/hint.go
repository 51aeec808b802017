package addr

import (
	"fmt"
	"strings"
)

// Hint returns advice for an address that is in the syntax of another program, or "". It only explains
// a failure, and never affects which addresses are accepted.
func Hint(text string) string {
	text = strings.TrimSpace(text)
	switch {
	case strings.ContainsAny(text, `"'“”‘’`):
		return "write addresses without quotes or JSON brackets"
	case strings.HasPrefix(text, "dns+"):
		return "remove the prefix dns+, because every name is resolved to all of its addresses"
	case strings.HasPrefix(text, "dnssrv+"), strings.HasPrefix(text, "dnssrvnoa+"):
		return "for SRV records, write " + srvScheme + "NAME"
	case strings.Contains(text, "="):
		return "cloud auto-join settings such as provider=aws are not supported; list addresses or DNS names"
	}
	return ""
}

// withHint replaces the error for an invalid address if there is a hint, because the error would blame
// a part of the address that may be correct.
func withHint(text string, err error) error {
	if hint := Hint(text); err != nil && hint != "" {
		return fmt.Errorf("%q is not a valid address: %s", text, hint)
	}
	return err
}
