package wording

import (
	"errors"
	"go/ast"
	"go/parser"
	"go/token"
	"os/exec"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"testing"
)

func TestError(t *testing.T) {
	for text, want := range map[string]string{
		"gossip: Config.Dir: disk: /srv/store: store: the data is damaged; set Config.Refill": "-data: /srv/store: the data is damaged; set -refill",
		"gossip: start: swim: Advertise: no such host":                                        "-advertise: no such host",
		"gossip: Config.JoinTimeout: -1s is negative":                                         "-join-timeout: -1s is negative",
		`gossip: Config.Join: "a\": disk: Config.Dir": engine: bad`:                           `-join: "a\": disk: Config.Dir": bad`,
	} {
		if got := Error(errors.New(text)); got != want {
			t.Errorf("Error(%q) = %q, want %q", text, got, want)
		}
	}
}

// goName matches what looks like a Go field or method in a message.
var goName = regexp.MustCompile(`\b(\w*Config|Node|Status|TLSFiles)\.[A-Z]\w*|\bcall [A-Z]\w+|\b(Max|Min)[A-Z]\w+`)

// unreachable lists the Go names that an operator never sees, by the reason.
var unreachable = map[string][]string{
	"the daemon does not use the feature": {
		"Config.Discover", "Config.IsCut", "Config.MayWrite", "Config.Sign", "Config.SignedFrom", "Config.Verify",
		"Config.Admit", "Config.Node", "Config.Stored", "HostConfig.MaxGroups", "HostConfig.Metrics", "SyncConfig.WriteOnly", "call Sync",
		"call Host", "SyncConfig.Client",
	},
	"the value is fixed and valid": {
		"Config.MaxDatagram", "Config.MaxUpdate", "Config.Metrics", "Config.Rand", "Config.State", "MaxBatch", "MaxDatagram",
		"MaxInterval", "MaxSpan", "MaxStream", "MaxUpdate", "MinInterval", "MinMessage",
	},
	"the daemon checks it first":    {"SpaceConfig.MaxBytes", "SpaceConfig.MaxKeys", "TLSFiles.CA"},
	"the daemon replaces the error": {"call Leave", "call Start"},
}

func parse(t *testing.T, fset *token.FileSet, name string) *ast.File {
	t.Helper()
	f, err := parser.ParseFile(fset, name, nil, parser.SkipObjectResolution)
	if err != nil {
		t.Fatal(err)
	}
	return f
}

// Each Go name in a message of a package that the daemon links is rewritten, or cannot appear.
func TestLibraryMessagesNameFlags(t *testing.T) {
	const files = `{{if and .Module .Module.Main}}{{range .GoFiles}}{{$.Dir}}/{{.}}{{"\n"}}{{end}}{{end}}`
	out, err := exec.Command("go", "list", "-buildvcs=false", "-deps", "-f", files, "../..").Output()
	if err != nil {
		t.Fatalf("go list: %v", err)
	}
	excused := map[string]bool{}
	for _, names := range unreachable {
		for _, name := range names {
			excused[name] = true
		}
	}
	fset := token.NewFileSet()
	var all strings.Builder
	for name := range strings.Lines(string(out)) {
		if name = strings.TrimSpace(name); name == "" || filepath.Base(name) == "wording.go" {
			continue
		}
		ast.Inspect(parse(t, fset, name), func(n ast.Node) bool {
			lit, ok := n.(*ast.BasicLit)
			if !ok || lit.Kind != token.STRING {
				return true
			}
			text, _ := strconv.Unquote(lit.Value) // the parser accepted it
			all.WriteString(text + "\n")
			if !strings.Contains(text, " ") { // a field name for a validation error; see TestFieldsHaveFlags
				return true
			}
			for _, mention := range goName.FindAllString(Message(text), -1) {
				if !excused[mention] {
					t.Errorf("%v: the daemon would show %q; add it to terms, or to unreachable", fset.Position(lit.Pos()), mention)
				}
			}
			return true
		})
	}
	for i := 0; i < len(terms); i += 2 {
		// Validation builds the names of fields at run time, as wrapping builds the text before a colon.
		phrase := strings.TrimPrefix(terms[i], "node is closed: ")
		if !strings.HasPrefix(phrase, "Config.") && !strings.Contains(all.String(), phrase) {
			t.Errorf("no message of the library contains %q", phrase)
		}
	}
}

// Each field that the daemon sets from its options has a flag in validation errors.
func TestFieldsHaveFlags(t *testing.T) {
	fields := 0
	ast.Inspect(parse(t, token.NewFileSet(), "../../daemon.go"), func(n ast.Node) bool {
		lit, ok := n.(*ast.CompositeLit)
		if !ok {
			return true
		}
		if typ, ok := lit.Type.(*ast.SelectorExpr); !ok || typ.Sel.Name != "Config" || typ.X.(*ast.Ident).Name != "gossip" {
			return true
		}
		for _, element := range lit.Elts {
			field := element.(*ast.KeyValueExpr)
			if _, isOption := field.Value.(*ast.SelectorExpr); isOption {
				fields++
				name := "Config." + field.Key.(*ast.Ident).Name
				if got := Message(name); got[0] != '-' || got != strings.ToLower(got) {
					t.Errorf("Message(%q) = %q, want a flag", name, got)
				}
			}
		}
		return true
	})
	if fields == 0 {
		t.Error("found no gossip.Config in daemon.go")
	}
}
