//go:build long

package versus

import (
	"context"
	"errors"
	"io"
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/insecure-scuttlebutt/scuttlebutt/bench/internal/checkout"
	"github.com/insecure-scuttlebutt/scuttlebutt/bench/internal/cli"
	"github.com/insecure-scuttlebutt/scuttlebutt/bench/internal/versus/probe"
)

// probeEnv makes the test binary act as the probe, so that the tests need not build one.
const probeEnv = "VERSUS_TEST_PROBE"

func TestMain(m *testing.M) {
	if os.Getenv(probeEnv) != "" {
		os.Exit(probe.Main(os.Args[1:], os.Stdout, os.Stderr))
	}
	os.Exit(m.Run())
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// The working tree supports every benchmark, and passes the checks of the results.
func TestProbe(t *testing.T) {
	t.Setenv(probeEnv, "1")
	t.Setenv("GORACE", "atexit_sleep_ms=0")
	self, err := os.Executable()
	must(t, err)
	tmp := t.TempDir()
	for _, c := range probe.Cases {
		results, err := runProbe(t.Context(), self, tmp, c.Name, minKeys)
		got, want := slices.Sorted(maps.Keys(results)), slices.Sorted(slices.Values(c.Benchmarks))
		if err != nil || !slices.Equal(got, want) {
			t.Errorf("%s measures %q, %v; want %q", c.Name, got, err, want)
		}
		for name, r := range results {
			if c.IsWorkload() && (r[probe.Sent] <= 0 || r[probe.Heap] <= 0) {
				t.Errorf("%s = %v, want traffic and a heap", name, r)
			}
		}
	}
	if _, err := runProbe(t.Context(), self, tmp, "nonsense", minKeys); err == nil || !strings.Contains(err.Error(), "unknown case") {
		t.Errorf("error of a failing probe = %v, want its message", err)
	}
	if left, _ := os.ReadDir(tmp); len(left) > 0 {
		t.Errorf("the probes left %v", left)
	}
}

// The sides alternate, ratios pair the values of one round, and a missing feature is no error.
func TestRatios(t *testing.T) {
	var calls []string
	scripted := func(name string, hasEdit bool, cpu ...float64) *side {
		s := &side{name: name}
		s.measure = func(caseName string, _ int) (probe.Results, error) {
			calls = append(calls, name+" "+caseName)
			if caseName == "edit" && !hasEdit {
				return nil, nil
			}
			return probe.Results{caseName: {probe.CPU: cpu[len(s.rounds)-1]}}, nil
		}
		return s
	}
	sides := []*side{scripted("new", true, 100, 400, 300), scripted("old", false, 200, 100, 400)}
	o, err := parse(strings.Fields("-run hot|edit -rounds 3"), io.Discard)
	must(t, err)
	must(t, o.alternate(sides, io.Discard))
	forward, backward := "new hot,old hot,new edit,old edit", "old hot,new hot,old edit,new edit"
	if got, want := strings.Join(calls, ","), forward+","+backward+","+forward; got != want {
		t.Errorf("order = %s, want %s", got, want)
	}

	var out strings.Builder
	must(t, o.print(&out, sides[0], sides[1:]))
	for _, want := range []string{"hot CPU ns 200 300 0.75 – 3", "edit CPU ns – 300 – not in release"} {
		if !strings.Contains(strings.Join(strings.Fields(out.String()), " "), want) {
			t.Errorf("the table lacks %q:\n%s", want, &out)
		}
	}
	out.Reset()
	o.json = true
	must(t, o.print(&out, sides[0], sides[1:]))
	want := `{"release":"old","benchmark":"hot","metric":"cpu_ns","supported":true,"old":200,"new":300,"ratio":0.75,"min":0.5,"max":4,"low":null,"high":null,"rounds":3}
{"release":"old","benchmark":"edit","metric":"cpu_ns","supported":false,"old":null,"new":300,"ratio":null,"min":null,"max":null,"low":null,"high":null,"rounds":0}
`
	if out.String() != want {
		t.Errorf("JSON:\n%swant:\n%s", &out, want)
	}
}

// By default, each case runs until its interval is narrow.
func TestDefaultRounds(t *testing.T) {
	sides := []*side{{name: "new"}, {name: "old"}}
	for _, s := range sides {
		s.measure = func(caseName string, _ int) (probe.Results, error) {
			cpu := 100.0
			if s.name == "new" && caseName == "hot" && len(s.rounds) <= 2 {
				cpu = 900
			}
			return probe.Results{caseName: {probe.CPU: cpu}}, nil
		}
	}
	o, err := parse([]string{"-run", "hot|edit"}, io.Discard)
	must(t, err)
	must(t, o.alternate(sides, io.Discard))
	var out strings.Builder
	must(t, o.print(&out, sides[0], sides[1:]))
	const want = "hot CPU ns 100 100 1.00 1.00 to 1.00 12 edit CPU ns 100 100 1.00 1.00 to 1.00 10"
	if !strings.Contains(strings.Join(strings.Fields(out.String()), " "), want) {
		t.Errorf("the table lacks %q:\n%s", want, &out)
	}
}

// A workload runs three times by default, and its table shows a cost that only one round has.
func TestWorkloadTable(t *testing.T) {
	sides := []*side{{name: "new"}, {name: "old"}}
	for _, s := range sides {
		s.measure = func(string, int) (probe.Results, error) {
			r := probe.Result{probe.Sent: 2e3, probe.CPU: 3e6, probe.Heap: 4e3}
			if s.name == "new" && len(s.rounds) == 2 {
				r[probe.Sent] *= 9
			}
			return probe.Results{"cache/idle": r}, nil
		}
	}
	o, err := parse([]string{"-run", "cache/idle"}, io.Discard)
	must(t, err)
	must(t, o.alternate(sides, io.Discard))

	var out strings.Builder
	must(t, o.print(&out, sides[0], sides[1:]))
	o.json = true
	must(t, o.print(&out, sides[0], sides[1:]))
	for _, want := range []string{"sent kB 2 2 1.00 1.00 to 9.00 3", "CPU ms 3 3", "heap kB 4 4", `"sent_bytes","supported":true,"old":2000`} {
		if !strings.Contains(strings.Join(strings.Fields(out.String()), " "), want) {
			t.Errorf("the output lacks %q:\n%s", want, &out)
		}
	}
}

// Only a tree without a PresenceMap is built without the registry.
func TestBuildTags(t *testing.T) {
	for tree, want := range map[string]string{"../../..": "", t.TempDir(): "nopresencemap"} {
		if got, err := buildTags(tree); got != want || err != nil {
			t.Errorf("buildTags(%q) = %q, %v; want %q", tree, got, err, want)
		}
	}
}

// newRepository returns a repository with two commits. The first is tagged v1, and is its only release.
func newRepository(t *testing.T) checkout.Repository {
	if _, err := exec.LookPath("git"); err != nil {
		t.Skip("git is not installed: ", err)
	}
	t.Setenv("GIT_CONFIG_GLOBAL", filepath.Join(t.TempDir(), "none"))
	t.Setenv("GIT_CONFIG_NOSYSTEM", "1")
	r := checkout.Repository(t.TempDir())
	git := func(args ...string) {
		_, err := r.Git(t.Context(), append([]string{"-c", "user.name=test", "-c", "user.email=test@example.com"}, args...)...)
		must(t, err)
	}
	commit := func(content string, names ...string) {
		for _, name := range names {
			name = filepath.Join(string(r), name)
			must(t, os.MkdirAll(filepath.Dir(name), 0o700))
			must(t, os.WriteFile(name, []byte(content), 0o600))
		}
		git("add", ".")
		git("commit", "-m", content)
	}
	git("init")
	commit("old", "model/code", probeDir+"/code")
	git("tag", "v1")
	commit("v1\n", "model/code", probeDir+"/code", releasesFile)
	return r
}

// A release has its own library, but the working tree's probe.
func TestExtract(t *testing.T) {
	r, dir := newRepository(t), filepath.Join(t.TempDir(), "source")
	all, err := findReleases(t.Context(), r, nil, io.Discard)
	if err != nil || len(all) != 1 {
		t.Fatalf("releases = %v, %v; want v1", all, err)
	}
	must(t, r.Extract(t.Context(), all[0].commit, probeDir, dir))
	for name, want := range map[string]string{"model/code": "old", probeDir + "/code": "v1\n"} {
		if got, err := os.ReadFile(filepath.Join(dir, name)); string(got) != want {
			t.Errorf("%s = %q, %v; want %q", name, got, err, want)
		}
	}
}

// cancelingWriter cancels a context when something is written.
type cancelingWriter context.CancelFunc

func (cancel cancelingWriter) Write(p []byte) (int, error) {
	cancel()
	return len(p), nil
}

// A run that fails says why, and leaves no files.
func TestFailures(t *testing.T) {
	r, shallow, outside, tmp := newRepository(t), t.TempDir(), t.TempDir(), t.TempDir()
	_, err := r.Git(t.Context(), "clone", "--no-local", "--depth=1", ".", shallow)
	must(t, err)
	for _, name := range []string{"TMPDIR", "TMP"} {
		t.Setenv(name, tmp)
	}
	t.Setenv("GIT_CEILING_DIRECTORIES", filepath.Dir(outside))
	for _, tt := range []struct {
		name, dir, args, want     string
		usage, noGit, interrupted bool
	}{
		{name: "unknown commit", dir: string(r), args: "-release v1,v2", want: `no commit "v2"`, usage: true},
		{name: "option as commit", dir: string(r), args: "-release=--all", want: `no commit "--all"`, usage: true},
		{name: "shallow", dir: shallow, want: "git fetch --unshallow"},
		{name: "shallow with commit", dir: shallow, args: "-release v1", want: "git fetch --unshallow", usage: true},
		{name: "no clone", dir: outside, want: "needs git and a clone"},
		{name: "no git", dir: string(r), want: "needs git and a clone", noGit: true},
		{name: "no module", dir: string(r), want: "building the working tree"},
		{name: "interrupted", dir: string(r), want: "context canceled", interrupted: true},
	} {
		t.Run(tt.name, func(t *testing.T) {
			t.Chdir(tt.dir)
			if tt.noGit {
				t.Setenv("PATH", outside)
			}
			ctx, cancel := context.WithCancel(t.Context())
			defer cancel()
			progress := io.Discard
			if tt.interrupted {
				progress = cancelingWriter(cancel)
			}
			err := Run(ctx, strings.Fields(tt.args), io.Discard, progress)
			if err == nil || !strings.Contains(err.Error(), tt.want) || errors.As(err, new(cli.UsageError)) != tt.usage {
				t.Errorf("error = %v, want %q (usage error: %t)", err, tt.want, tt.usage)
			}
			if left, _ := os.ReadDir(tmp); len(left) > 0 {
				t.Errorf("the run left %v", left)
			}
		})
	}
}
