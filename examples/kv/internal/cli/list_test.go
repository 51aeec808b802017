package cli

import (
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"net/url"
	"strings"
	"testing"

	"github.com/insecure-scuttlebutt/scuttlebutt/examples/kv/internal/api"
	"github.com/insecure-scuttlebutt/scuttlebutt/examples/kv/internal/kvtest"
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
