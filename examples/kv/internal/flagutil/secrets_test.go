package flagutil

import (
	"strings"
	"testing"
)

func TestSecretWithItsVariableIsRefused(t *testing.T) {
	for text, want := range map[string]bool{
		"KV_TOKEN=" + strings.Repeat("5f", 16):      true,
		"KV_KEY=" + strings.Repeat("Qz", 11) + "==": true,
		"KV_DATA=/var/lib/kv":                       false,
	} {
		if isRefused := CheckNoSecret(text) != nil; isRefused != want {
			t.Errorf("%q is refused: %v, want %v", text, isRefused, want)
		}
	}
}
