//go:build darwin || freebsd || linux

package main

import (
	"errors"
	"io"
	"net/http"
	"net/http/httptest"
	"testing"
)

func TestRestartsWithDirKeepOneTotal(t *testing.T) {
	cfg, front, err := parseFlags([]string{"-name", "a", "-bind", "127.0.0.1:0", "-http", "127.0.0.1:0", "-dir", t.TempDir()}, io.Discard, io.Discard)
	if err != nil {
		t.Fatal(err)
	}
	for i := range int64(3) {
		s, err := start(t.Context(), cfg, front)
		if err != nil {
			t.Fatal(err)
		}
		s.visit(httptest.NewRecorder(), httptest.NewRequestWithContext(t.Context(), http.MethodGet, "/home", nil))
		visits, totals := s.hits.Value("/home"), s.node.Status().Spaces[0].Updates
		if visits != i+1 || totals != 1 {
			t.Errorf("start %d: got %d visits in %d totals, want %d in 1", i, visits, totals, i+1)
		}
		if err := errors.Join(s.listener.Close(), s.node.Leave(t.Context())); err != nil {
			t.Fatal(err)
		}
	}
}
