package gossip

import (
	"strings"
	"testing"
)

func TestBackupTooSlow(t *testing.T) {
	var slow backup
	slow.note(make([]byte, backupMost+1))
	if _, err := slow.take(); err == nil || !strings.Contains(err.Error(), "too slow") {
		t.Errorf("take after too many changes: got %v, want an error with %q", err, "too slow")
	}
}
