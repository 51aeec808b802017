package main

import (
	"strings"
	"testing"
	"time"
)

func TestParseDuration(t *testing.T) {
	const day = 24 * time.Hour
	for text, want := range map[string]time.Duration{
		"0": 0, "30s": 30 * time.Second, "1d": day, " 7d ": 7 * day, "1.5d": 36 * time.Hour, ".5d": 12 * time.Hour,
		"1d12h30m": 36*time.Hour + 30*time.Minute, "-1d1h": -25 * time.Hour, "3650d": maxTTL,
	} {
		if got, err := parseDuration(text); err != nil || got != want {
			t.Errorf("parseDuration(%q) = %v, %v; want %v", text, got, err, want)
		}
	}
	for _, text := range []string{"", "1", "d", ".d", "1.2.3d", "1dd", "1day", "1e3d", "1d2", "106752d", strings.Repeat("9", 400) + "d"} {
		if got, err := parseDuration(text); err == nil {
			t.Errorf("parseDuration(%q) = %v, want an error", text, got)
		}
	}
}

func TestParseSize(t *testing.T) {
	for text, want := range map[string]int64{
		"0": 0, "4096": 4096, "0x1B": 27, "1_000": 1000, "12B": 12, "1k": 1e3, "100MB": 1e8, "100 mb": 1e8, "2G": 2e9, "1TB": 1e12,
		"1.5KiB": 1536, "64Mi": 64 << 20, "2GiB": 2 << 30, "1TiB": 1 << 40, "4.35GB": 4.35e9, "0.1B": 1, "-1kB": -1000,
	} {
		if got, err := parseSize(text); err != nil || got != want {
			t.Errorf("parseSize(%q) = %v, %v; want %v", text, got, err, want)
		}
	}
	for _, text := range []string{"", "MB", "1XB", "1iB", "1BB", "1,5GB", "1.2.3MB", "1e9", "9223372036854775808", "8388608TiB"} {
		if got, err := parseSize(text); err == nil {
			t.Errorf("parseSize(%q) = %v, want an error", text, got)
		}
	}
}

func TestUnitsInQueries(t *testing.T) {
	t.Parallel()
	base, _ := serveAPI(t)
	if code, body, _ := call(t, "PUT", base+"/v1/kv/k?ttl=2d", []byte(strings.Repeat("v", 2000))); code != 204 {
		t.Fatalf("PUT with ttl=2d = %d %s, want 204", code, body)
	}
	_, _, header := call(t, "GET", base+"/v1/kv/k", nil)
	if left, err := time.ParseDuration(header.Get("X-TTL")); err != nil || left.Round(time.Hour) != 48*time.Hour {
		t.Errorf("X-TTL = %v, %v; want about 48h", left, err)
	}
	_, want, _ := call(t, "GET", base+"/spaces/kv?cut=1024", nil)
	if code, got, _ := call(t, "GET", base+"/spaces/kv?cut=1KiB", nil); code != 200 || string(got) != string(want) {
		t.Errorf("cut=1KiB = %d %.80q, want the same as cut=1024", code, got)
	}
}
