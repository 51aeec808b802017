package access

import (
	"crypto/x509"
	"log/slog"
	"maps"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/examples/kv/internal/kvtest"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/textfile"
)

// openPolicy opens a new access file with the given contents.
func openPolicy(t *testing.T, text string, cas func() (*x509.CertPool, error)) *Policy {
	t.Helper()
	name := filepath.Join(t.TempDir(), "access")
	kvtest.WriteFile(t, name, text)
	p, err := Open(name, cas, slog.New(slog.DiscardHandler))
	if err != nil {
		t.Fatal(err)
	}
	return p
}

// headerRole returns the role of a new request with the given Authorization header.
func headerRole(p *Policy, header string) role {
	r := httptest.NewRequest(http.MethodGet, "/v1/kv", http.NoBody)
	r.Header.Set("Authorization", header)
	have, _ := p.roleOf(credentialsOf(r), 0)
	return have
}

func TestAuthorizationHeader(t *testing.T) {
	p := openPolicy(t, "read token a\nwrite token \"b\"", nil)
	for header, want := range map[string]role{
		"Bearer a": roleRead, "bearer a": roleRead, "BEARER   a": roleRead, "Bearer b": roleWrite, `Bearer "b"`: roleWrite,
		"": roleNone, "Bearer": roleNone, "Bearer ": roleNone, "Bearer A": roleNone, "Basic a": roleNone, "a": roleNone,
	} {
		if got := headerRole(p, header); got != want {
			t.Errorf("Authorization: %s has role %d, want %d", header, got, want)
		}
	}
}

// A read rule after a write rule demotes the client, with a warning.
func TestLaterRuleDemotes(t *testing.T) {
	name := filepath.Join(t.TempDir(), "access")
	kvtest.WriteFile(t, name, "write token s3cret\nread token s3cret")
	var log strings.Builder
	p, err := Open(name, nil, slog.New(slog.NewTextHandler(&log, nil)))
	if err != nil {
		t.Fatal(err)
	}
	if got, err := headerRole(p, "Bearer s3cret"), p.Reload(); got != roleRead || err != nil {
		t.Errorf("role %d, error %v; want %d", got, err, roleRead)
	}
	if got := log.String(); !strings.Contains(got, "line=2") || strings.Contains(got, "s3cret") {
		t.Errorf("logged %q, want a warning about line 2 without the token", got)
	}
}

// Each change applies to the next request, even if the modification time stays the same.
func TestReload(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := openPolicy(t, "", nil)
		for _, tt := range []struct {
			text string
			a, b role
			err  string
		}{
			{"", roleNone, roleNone, ""},
			{"write token a\nread token b", roleWrite, roleRead, ""},
			{"read token a\nwrite token b", roleRead, roleWrite, ""},
			{"write token b\nwrit token c", roleNone, roleWrite, "line 2"},
			{"write token a", roleWrite, roleNone, ""},
			{"# write token a", roleNone, roleNone, ""},
			{"write token a", roleWrite, roleNone, ""},
			{"write token a\n\x00", roleNone, roleNone, "line 2"},
			{"write token a", roleWrite, roleNone, ""},
			{"", roleNone, roleNone, ""},
		} {
			kvtest.WriteFile(t, p.name, tt.text)
			if err := os.Chtimes(p.name, time.Now(), time.Unix(1e9, 0)); err != nil {
				t.Fatal(err)
			}
			gotA, gotB := headerRole(p, "Bearer a"), headerRole(p, "Bearer b")
			if err := p.Reload(); gotA != tt.a || gotB != tt.b || !kvtest.ErrorHas(err, tt.err) {
				t.Errorf("%q: roles %d and %d, error %v; want %d, %d, %q", tt.text, gotA, gotB, err, tt.a, tt.b, tt.err)
			}
		}
	})
}

func TestAccessFileDeleted(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := openPolicy(t, "read token a", nil)
		check := func(want role, wantErr string) {
			t.Helper()
			if got, err := headerRole(p, "Bearer a"), p.Reload(); got != want || !kvtest.ErrorHas(err, wantErr) {
				t.Errorf("role %d, error %v; want %d, %q", got, err, want, wantErr)
			}
		}
		if err := os.Remove(p.name); err != nil {
			t.Fatal(err)
		}
		check(roleRead, "the previous rules apply")
		time.Sleep(unreadableGrace)
		check(roleNone, "all clients are denied")
		kvtest.WriteFile(t, p.name, "read token a")
		check(roleRead, "")
	})
}

// A request that arrives while the file is being rewritten in place is not denied.
func TestAccessFileRewritten(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := openPolicy(t, "read token a", nil)
		kvtest.WriteFile(t, p.name, "")
		got := make(chan role)
		go func() { got <- headerRole(p, "Bearer a") }()
		synctest.Wait()
		kvtest.WriteFile(t, p.name, "write token a")
		if have := <-got; have != roleWrite {
			t.Errorf("role %d, want %d", have, roleWrite)
		}
	})
}

func TestParseRules(t *testing.T) {
	writes := func(token string) rules { return rules{tokenSubject(token): roleWrite} }
	for _, tt := range []struct {
		text string
		want rules
		err  string
	}{
		{"", nil, ""},
		{"# write token s3cret\n\n", nil, ""},
		{"write token s3cret", writes("s3cret"), ""},
		{"\ufeff  write\ttoken\u00a0s3cret \r\n", writes("s3cret"), ""},
		{kvtest.UTF16("# é\r\nwrite token s3cret\r\n"), writes("s3cret"), ""},
		{"write token s3cret   # deploys\n", writes("s3cret"), ""},
		{"write token s3cret\u200b\u00a0# pasted\r\n\x1a", writes("s3cret"), ""},
		{"WRITE Token S3cret", writes("S3cret"), ""},
		{`write token "s3cret"`, writes("s3cret"), ""},
		{`write token 's3cret' # it's quoted`, writes("s3cret"), ""},
		{"write token “s3cret”", writes("s3cret"), ""},
		{`write token "s3cret`, writes(`"s3cret`), ""},
		{"write token s3cret#1", writes("s3cret#1"), ""},
		{"write token #s3cret", writes("#s3cret"), ""},
		{"write token #s3cret # deploys", writes("#s3cret"), ""},
		{"write token s3cret\nwrite token s3cret", writes("s3cret"), ""},
		{"read token s3cret\nwrite token s3cret", writes("s3cret"), ""},
		{"read cert Web.Example\nwrite cert spiffe://x/A", rules{{name: "web.example"}: roleRead, {name: "spiffe://x/A"}: roleWrite}, ""},
		{"write token s3cret\nread token s3cret", rules{tokenSubject("s3cret"): roleRead}, ""},

		{"\nwrit token x\nwrite token s3cret", writes("s3cret"), "f: line 2: the first word"},
		{"write s3cret token", nil, "f: line 1: the second word"},
		{"s3cret\ns3cret", nil, "the first of 2 invalid lines"},
		{"write token #", nil, "got 2 words"},
		{"write token # s3cret", nil, "got 2 words"},
		{"write token #s3cret was removed", nil, "got 2 words"},
		{`write token "s3cret s3cret"`, nil, "got 4 words"},
		{`write token ""`, nil, "is empty"},
		{"write token s3cret\x00", nil, "f: line 1: found a NUL byte"},
		{kvtest.UTF16("write token s3cret\r\n") + "read token s3cret\r\n", nil, "mixes"},
		{kvtest.UTF16("write token s3cret\r\n") + "read token s3cret\n", nil, "mixes"},
		{kvtest.UTF16("write token s3cret") + "\x00\xd8", nil, "f: line 1: invalid UTF-16"},
	} {
		got, err := parseRules(textfile.File{Name: "f", Data: []byte(tt.text)}, true, slog.New(slog.DiscardHandler))
		if !maps.Equal(got, tt.want) || !kvtest.ErrorHas(err, tt.err) || kvtest.ErrorHas(err, "s3cret") {
			t.Errorf("parseRules(%q) = %v, %v; want %v, %q", tt.text, got, err, tt.want, tt.err)
		}
	}
}
