//go:build system

package browsertest

import (
	"path/filepath"
	"testing"
)

// The page works on a daemon that requires a token, which the browser sends as a password.
func TestToken(t *testing.T) {
	access := filepath.Join(t.TempDir(), "access")
	writeFile(t, access, "read token 0123456789abcdef\n")
	_, addr := startDaemon(t, build(t, ""), "amy", "-access", access)
	checkPage(t, "http://anyone:0123456789abcdef@"+addr+"/?space=kv&key=k&node=amy",
		"1 node, as seen by amy", "No problems found.", "No keys found.", "no node has the key")
}
