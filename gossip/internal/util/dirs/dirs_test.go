package dirs

import (
	"errors"
	"os"
	"testing"
)

func TestSyncsAreRealByDefault(t *testing.T) {
	want := errors.New("the result of the system call")
	if got := SyncWith(os.Stdin, func(*os.File) error { return want }); !errors.Is(got, want) {
		t.Errorf("SyncWith = %v, want %v", got, want)
	}
}
