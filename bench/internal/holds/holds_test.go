//go:build long

package holds

import (
	"bytes"
	"go/ast"
	"go/parser"
	"go/token"
	"io"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/model"
)

func caseNames() (names []string) {
	for _, s := range suites() {
		for _, c := range s.allCases() {
			names = append(names, s.nameOf(c))
		}
	}
	return names
}

// exportedMethods returns the exported methods of each exported type in package model.
func exportedMethods(t *testing.T) map[string][]string {
	files, err := filepath.Glob("../../../model/*.go")
	if err != nil {
		t.Fatal(err)
	}
	methods := map[string][]string{}
	for _, name := range files {
		if strings.HasSuffix(name, "_test.go") {
			continue
		}
		file, err := parser.ParseFile(token.NewFileSet(), name, nil, parser.SkipObjectResolution)
		if err != nil {
			t.Fatal(err)
		}
		for _, decl := range file.Decls {
			f, ok := decl.(*ast.FuncDecl)
			if !ok || f.Recv == nil || !f.Name.IsExported() {
				continue
			}
			for n := range ast.Preorder(f.Recv.List[0].Type) {
				if receiver, ok := n.(*ast.Ident); ok {
					if receiver.IsExported() {
						methods[receiver.Name] = append(methods[receiver.Name], f.Name.Name)
					}
					break
				}
			}
		}
	}
	return methods
}

func TestEveryMethodHasACase(t *testing.T) {
	// Only the node calls these methods. Each runs in the given case.
	calledIn := map[string]string{
		"Apply": "fill", "Supersedes": "fill", "Prepare": "fill", "Find": "fill", "Verify": "idle",
		"Bind": "Attach", "Type": "Attach", "OnNewTotal": "Attach", "OnLoss": "Attach", "Discard": "Detach", "Expire": "expiry and collection",
	}
	names := caseNames()
	types := 0
	for subject, methods := range exportedMethods(t) {
		if !slices.Contains(methods, "Bind") {
			continue // not a data type
		}
		types++
		for _, method := range methods {
			want := subject + "." + method
			if c, ok := calledIn[method]; ok {
				want = subject + "." + c
			}
			if !slices.ContainsFunc(names, func(name string) bool { return name == want || strings.HasPrefix(name, want+",") }) {
				t.Errorf("%s.%s is not measured: there is no case %q", subject, method, want)
			}
		}
	}
	if types < 9 {
		t.Errorf("found %d data types, want at least 9", types)
	}
}

func TestRun(t *testing.T) {
	for pattern, want := range map[string][]string{
		"":                            caseNames(),
		`^Register\.(Detach|Values)$`: {"Register.Detach", "Register.Values"},
	} {
		var stdout bytes.Buffer
		if err := Run(t.Context(), []string{"-size", "300", "-run", pattern}, &stdout, io.Discard); err != nil {
			t.Fatalf("-run %q: %v", pattern, err)
		}
		table, _, _ := strings.Cut(stdout.String(), "\n\n")
		var got []string
		for _, line := range strings.Split(table, "\n")[3:] {
			name, _, _ := strings.Cut(line, "  ")
			got = append(got, name)
		}
		if !slices.Equal(got, want) {
			t.Errorf("-run %q reports %q, want %q", pattern, got, want)
		}
	}
}

// The meter sees each kind of hold of a real node, and no time between holds.
func TestMeter(t *testing.T) {
	f, err := newFixture(t.Context(), &suite{open: func() model.Handle { return new(hostedMap) }}, 0)
	if err != nil {
		t.Fatal(err)
	}
	defer f.close()
	host := f.handle.(*hostedMap).host
	var now time.Duration // changes only while the other users of the locks are excluded
	m := &meter{now: func() time.Duration { return now }}
	f.locks.ObserveLocks(nil, m.observe(&m.write), m.observe(&m.read))
	for range 2 {
		reader := host.RLock()
		now += 3
		host.RUnlock(reader)
	}
	if got, want := m.take(), (result{writes: 3}); got != want {
		t.Errorf("after two reads: got %+v, want %+v", got, want)
	}
	if err := host.Write(t.Context(), true, func(*model.Tx) error { now += 2; return nil }); err != nil {
		t.Fatal(err)
	}
	if got, want := m.take(), (result{writes: 2, reads: 2}); got != want {
		t.Errorf("after a write: got %+v, want %+v", got, want)
	}
	f.locks.ObserveLocks(m.observe(&m.order), nil, nil)
	for range host.Watch(t.Context(), slowStart{func() { now += 5 }}) {
		break
	}
	if got, want := m.take(), (result{writes: 5}); got != want {
		t.Errorf("after starting a watch: got %+v, want %+v", got, want)
	}
}

// slowStart is a model.Watcher that only calls a function from Start.
type slowStart struct{ start func() }

func (w slowStart) Start()          { w.start() }
func (slowStart) Note(model.Change) {}
func (slowStart) Take() bool        { return true }
func (slowStart) Len() int          { return 0 }

// The summary names the cases that exceed the limit, out of all cases.
func TestSummary(t *testing.T) {
	var out strings.Builder
	printTargets(&out, []row{{"a", result{writes: 7 * time.Millisecond}}, {"b", result{}}, {"c", result{writes: 9 * time.Millisecond}}})
	for _, want := range []string{"2 of 3 cases exceed 5 ms: a, c\n", "short  longest hold, in c: 9.00 ms"} {
		if !strings.Contains(out.String(), want) {
			t.Errorf("output lacks %q:\n%s", want, &out)
		}
	}
}
