//go:build long || race

package cli

import (
	"bufio"
	"context"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"net/url"
	"path/filepath"
	"strings"
	"testing"

	"github.com/insecure-scuttlebutt/scuttlebutt/examples/kv/internal/api"
	"github.com/insecure-scuttlebutt/scuttlebutt/examples/kv/internal/kvtest"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/gossiptest"
)

func TestList(t *testing.T) {
	t.Parallel()
	base := serve(t)
	put := func(key, value string) { kvtest.Do(t, "PUT", base+"/v1/kv/"+url.PathEscape(key), []byte(value)) }
	put("a b", "1\n")
	put("a\n", "")
	var pages strings.Builder
	for i := range 150 { // more than two pages of values
		key := fmt.Sprintf("p+&%%/%03d", i)
		value := strings.Repeat("v", api.MaxPageBytes/90)
		put(key, value)
		pages.WriteString(key + " " + value + "\n")
	}
	for args, want := range map[string]string{
		"a":               "\"a\\n\"\na b\n",
		"a -values":       `"a\n" ""` + "\n" + `"a b" "1\n"` + "\n",
		"a -json":         `{"key":"a\n"}` + "\n" + `{"key":"a b"}` + "\n",
		"a -json -values": `{"key":"a\n","value":""}` + "\n" + `{"key":"a b","value":"MQo="}` + "\n",
		"p+& -values":     pages.String(),
		"-prefix a":       "\"a\\n\"\na b\n",
		"absent":          "",
	} {
		if got, stderr, code := runCommand(t, strings.Fields("list -http "+base+" "+args)...); code != 0 || got != want {
			t.Errorf("kv list %s = %d, %.200q, %q; want %.200q", args, code, got, stderr, want)
		}
	}
}

// List and watch take a prefix as an argument or as a flag, but not from the environment.
func TestPrefixForms(t *testing.T) {
	t.Setenv("KV_PREFIX", "env")
	echo := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		api.WriteError(w, http.StatusBadRequest, "<"+r.FormValue("prefix")+">")
	}))
	defer echo.Close()
	for _, name := range []string{"list", "watch"} {
		for args, want := range map[string]string{"": "<>", "a": "<a>", "-prefix a": "<a>", "-prefix a b": "got both"} {
			if _, stderr, _ := runCommand(t, strings.Fields(name+" -http "+echo.URL+" "+args)...); !strings.Contains(stderr, want) {
				t.Errorf("kv %s %s printed %q, want %q", name, args, stderr, want)
			}
		}
	}
}

func TestListOfBadResponses(t *testing.T) {
	t.Parallel()
	for body, want := range map[string]string{
		"": "cannot decode", "[]": "cannot decode", `{"k":""`: "cannot decode", `{"k":1}`: "cannot decode", "{}": "X-Next-After",
	} {
		server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
			w.Header().Set("X-Next-After", "k") // the same page forever
			io.WriteString(w, body)
		}))
		if _, stderr, code := runCommand(t, "list", "-http", server.URL); code != exitFailed || !strings.Contains(stderr, want) {
			t.Errorf("body %q: exit %d, %q; want 1 and %q", body, code, stderr, want)
		}
		server.Close()
	}
}

// Commands name a key that is not UTF-8 exactly, wherever it falls in a listing.
func TestBinaryKeysKeepTheirNames(t *testing.T) {
	t.Parallel()
	proxy := newFilter(t, api.PageBytesHeader) // so that a page has 64 values
	var want strings.Builder
	for i := range 70 {
		proxy.put(fmt.Sprintf("a%02d", i), "v")
		fmt.Fprintf(&want, "a%02d v\n", i)
	}
	proxy.put("b\xe8", "1")
	proxy.put("b\xe9", "")
	for line, want := range map[string]string{
		"list -values":         want.String() + `"b\xe8" 1` + "\n" + `"b\xe9" ""` + "\n",
		"list b":               `"b\xe8"` + "\n" + `"b\xe9"` + "\n",
		"list -json b":         `{"key_base64":"Yug="}` + "\n" + `{"key_base64":"Yuk="}` + "\n",
		"list -json -values b": `{"key_base64":"Yug=","value":"MQ=="}` + "\n" + `{"key_base64":"Yuk=","value":""}` + "\n",
		"get -json b\xe8":      `{"key_base64":"Yug=","value":"MQ=="}` + "\n",
		"delete -json c\xe8":   `{"key_base64":"Y+g="}` + "\n",
	} {
		if got, stderr, code := runBehind(t, proxy, line); code != 0 || got != want {
			t.Errorf("kv %q = %d, %q, %q; want %q", line, code, got, stderr, want)
		}
	}

	server := httptest.NewServer(proxy)
	defer server.Close()
	ctx, cancel := context.WithTimeout(t.Context(), gossiptest.Timeout)
	defer cancel()
	r, w := io.Pipe()
	go func() {
		defer w.Close()
		Run(ctx, []string{"watch", "-http", server.URL, "b\xe8"}, nil, w, io.Discard)
	}()
	if got, _ := bufio.NewReader(r).ReadString('\n'); got != `set "b\xe8" 1`+"\n" {
		t.Errorf("kv watch printed %q, want the exact key", got)
	}
}

func TestImportedListingKeepsTTLs(t *testing.T) {
	t.Parallel()
	from, to := serve(t), serve(t)
	mustRun(t, from, "put", "-ttl", "1h", "code", "481516")
	mustRun(t, from, "put", "\x00\xff", "permanent")
	mustRun(t, to, "put", "\x00\xff", "the first key, which a listing cannot name")
	listing, _, _ := runCommand(t, "list", "-http", from, "-json", "-values")
	file := filepath.Join(t.TempDir(), "keys")
	kvtest.WriteFile(t, file, listing)
	mustRun(t, to, "import", file)

	got, _, _ := runCommand(t, "export", "-http", to)
	if want := `{"key_base64":"AP8=","text":"permanent"}` + "\n" + `{"key":"code","text":"481516","expires":"`; !strings.HasPrefix(got, want) {
		t.Errorf("after an import of %q, the export is %q; want it to begin with %q", listing, got, want)
	}
}
