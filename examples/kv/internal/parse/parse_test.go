package parse

import (
	"strings"
	"testing"
	"time"
)

func TestParseDuration(t *testing.T) {
	const day = 24 * time.Hour
	for text, want := range map[string]time.Duration{
		"0": 0, "30s": 30 * time.Second, "1d": day, " 7d ": 7 * day, "1.5d": 36 * time.Hour, ".5d": 12 * time.Hour,
		"1d12h30m": 36*time.Hour + 30*time.Minute, "-1d1h": -25 * time.Hour, "3650d": 3650 * day,
	} {
		if got, err := Duration(text); err != nil || got != want {
			t.Errorf("Duration(%q) = %v, %v; want %v", text, got, err, want)
		}
	}
	for _, text := range []string{"", "1", "d", ".d", "1.2.3d", "1dd", "1day", "1e3d", "1d2", "106752d", strings.Repeat("9", 400) + "d"} {
		if got, err := Duration(text); err == nil {
			t.Errorf("Duration(%q) = %v, want an error", text, got)
		}
	}
}

func TestParseSize(t *testing.T) {
	for text, want := range map[string]int64{
		"0": 0, "4096": 4096, "0x1B": 27, "1_000": 1000, "12B": 12, "1k": 1e3, "100MB": 1e8, "100 mb": 1e8, "2G": 2e9, "1TB": 1e12,
		"1.5KiB": 1536, "64Mi": 64 << 20, "2GiB": 2 << 30, "1TiB": 1 << 40, "4.35GB": 4.35e9, "0.1B": 1, "-1kB": -1000,
	} {
		if got, err := Size(text); err != nil || got != want {
			t.Errorf("Size(%q) = %v, %v; want %v", text, got, err, want)
		}
	}
	for _, text := range []string{"", "MB", "1XB", "1iB", "1BB", "1,5GB", "1.2.3MB", "1e9", "9223372036854775808", "8388608TiB"} {
		if got, err := Size(text); err == nil {
			t.Errorf("Size(%q) = %v, want an error", text, got)
		}
	}
}

func TestAddr(t *testing.T) {
	for text, want := range map[string]string{
		"a": "a:9", " a:1 ": "a:1", ":1": ":1", "::1": "[::1]:9", "[::1]": "[::1]:9", "http://a/": "a:80", "https://a": "a:443",
		"": "", "80": "", "a:0": "", "a:65536": "", "300.0.0.1:1": "", "ftp://a": "", "http://a/b": "", "me@a": "",
	} {
		if a, err := Addr(text, 1); (err != nil) != (want == "") || err == nil && a.HostPort("9") != want {
			t.Errorf("Addr(%q) = %+v, %v; want %q, where empty means an error", text, a, err, want)
		}
	}
}

func TestSeedErrorNamesPunctuation(t *testing.T) {
	for text, want := range map[string]string{
		`"10.0.0.1:1"`: "has quotes",
		`["a:1"`:       "has quotes",
		`'a'`:          "has quotes",
		`“a:1”`:        "has quotes",
		`"srv://a"`:    "has quotes",
		`srv://a"`:     "has quotes",
		`[a:1]`:        "brackets",
		`[a:1`:         "brackets",
		`a:1]`:         "brackets",
		`[::1]:x`:      "the port must be",
		`"me:pw@a:1"`:  "password",
	} {
		if _, err := Seed(text); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("Seed(%q) = %v, want an error with %q", text, err, want)
		}
	}
}
