package main

import (
	"bytes"
	"context"
	"io/fs"
	"os"
	"strings"
	"testing"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/gossiptest"
)

func TestSecretFile(t *testing.T) {
	ctx, cancel := context.WithTimeout(t.Context(), gossiptest.Timeout)
	defer cancel()
	const line = "the launch is on Friday"
	dir, plain := t.TempDir(), strings.Repeat(line+"\n", 100_000) // three chunks
	var out strings.Builder
	if err := run(ctx, dir, strings.NewReader(plain), &out); err != nil || out.String() != plain {
		t.Fatalf("run = %v with %d bytes of output, want the %d bytes of input", err, out.Len(), len(plain))
	}

	files, hasCopy := os.DirFS(dir), map[string]bool{}
	err := fs.WalkDir(files, ".", func(path string, d fs.DirEntry, err error) error {
		if err != nil || d.IsDir() {
			return err
		}
		data, err := fs.ReadFile(files, path)
		for _, secret := range []string{line, "AGE-SECRET-KEY-"} {
			if bytes.Contains(data, []byte(secret)) {
				t.Errorf("%s contains %q", path, secret)
			}
		}
		if node, _, _ := strings.Cut(path, "/"); len(data) > len(plain) && bytes.Contains(data, []byte("age-encryption.org/")) {
			hasCopy[node] = true
		}
		return err
	})
	if err != nil || len(hasCopy) != 3 {
		t.Errorf("found the encrypted blob on %v (%v), want it on all three nodes", hasCopy, err)
	}
}
