//go:build long

package arch

import (
	"bytes"
	"encoding/json"
	"fmt"
	"go/ast"
	"go/constant"
	"go/importer"
	"go/token"
	"go/types"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
)

// logSchema gives the type of each log field. Log stores need a field to have one type.
var logSchema = map[string]string{
	// The node that wrote the line.
	"node": "string",
	// The cause of a failure.
	"error": "string",
	// The name of another node.
	"peer": "string",
	// That node's new state: alive, failed, or left; or removed once it has been failed for
	// Config.RemoveAfter.
	"state": "string",
	// The nodes that the line is about, that relay for this node, or that collection waits for.
	"peers": "list", "relays": "list", "waiting_for": "list",
	// The number of nodes or causes, including those that the line omits; or the number of running
	// totals in a counter.
	"count": "number",
	// A network address, and a seed as it was configured.
	"addr": "string", "seed": "string",
	// The configured seeds that have not answered.
	"seeds": "list",
	// The address on which the node listens.
	"bind": "string",
	// The kind of a problem, and its causes.
	"problem": "string", "causes": "string",
	// Why a message was dropped or a node is stuck, and the transport's counter for the message.
	"reason": "string", "counter": "string",
	// Why collection is blocked or waiting.
	"reasons": "list",
	// The function that a stuck node probably waits for, and the stacks of the likely goroutines.
	"function": "string", "stack": "string",
	// The transport channel of a message.
	"channel": "string",
	// The size of a message, the maximum size, and the number of dropped messages.
	"bytes": "number", "limit": "number", "messages": "number",
	// The name of a space or a group.
	"space": "string", "group": "string",
	// A space's model type on this node and on a peer.
	"model": "string", "peer_model": "string",
	// The node that wrote an update.
	"author": "string",
	// The first 128 bytes of a key whose value cannot be decoded.
	"key": "string",
	// When an update was written, and when a certificate expires.
	"written": "time", "expires": "time",
	// The subject of a certificate, or else its first DNS name, its first URI, or its serial
	// number.
	"subject": "string",
	// How far this node's clock is ahead; negative if it is behind.
	"ahead": "duration",
	// How long an operation took, or how long the majority was lost.
	"took": "duration",
	// The progress of a catch-up.
	"have": "number", "want": "number",
	// The number of updates loaded, and of the keys that the line is about.
	"updates": "number", "keys": "number",
	// The keys that a stopped node passed on, and those that only it may have.
	"keys_handed_off": "number", "keys_at_risk": "number",
	// The streams that had not acknowledged all updates when the node left.
	"streams": "number",
	// How often an incident has occurred since the node started.
	"total": "number",
	// Similar lines that a rate limit suppressed, and lines lost to a slow handler.
	"omitted": "number", "lines": "number",
	// The data directory, and the subdirectory for its damaged files.
	"dir": "string", "moved_to": "string",
	// The path of a file.
	"file": "string", "cert": "string", "ca": "string",
	// A line number in file.
	"line": "number",
	// The name of a reloaded source.
	"source": "string",
	// The reference of a blob, and the name that pins it.
	"blob": "string", "pin": "string",
	// The number of blobs, of a blob's copies, and of the copies that it lacks.
	"blobs": "number", "copies": "number", "missing": "number",
	// Daemon: its name, in the serving line.
	"name": "string",
	// Daemon: its addresses.
	"gossip": "string", "http": "string",
	// Daemon: a request's remote address, its route, and the parameter or encoding that a warning
	// is about.
	"client": "string", "route": "string", "input": "string",
	// Daemon: the addresses in a request to join.
	"addrs": "list",
	// Daemon: how many of those addresses responded.
	"responded": "number",
	// Daemon: the environment variables that set flags.
	"variables": "string",
	// Daemon: the number of rules in the -access file.
	"rules": "number",
	// Daemon: whether gossip is encrypted after a reload of the keys.
	"encrypts": "boolean",
	// Daemon: the limit on open files, and the resulting limits on clients and watches.
	"files": "number", "connections": "number", "watches": "number",
}

// logType returns the schema's name for a type. Other types keep their Go names, which match no
// field, because handlers differ in how they encode them.
func logType(t types.Type) string {
	if types.Implements(t, types.Universe.Lookup("error").Type().Underlying().(*types.Interface)) {
		return "string"
	}
	switch name := types.Default(t).String(); name {
	case "string":
		return "string"
	case "int", "int64", "uint32", "uint64":
		return "number"
	case "bool":
		return "boolean"
	case "[]string":
		return "list"
	case "time.Duration":
		return "duration"
	case "time.Time":
		return "time"
	default:
		return name
	}
}

// logFields returns the arguments of a call that are log fields. A log function is one whose
// parameters end in (msg string, args ...any), or a method of slog that takes only fields.
func logFields(call *ast.CallExpr, info *types.Info) (fields []ast.Expr, ok bool) {
	sig, ok := info.TypeOf(call.Fun).(*types.Signature)
	if !ok || !sig.Variadic() {
		return nil, false
	}
	last := sig.Params().Len() - 1
	if pkg := sig.Params().At(last).Pkg(); pkg != nil && pkg.Path() == "log/slog" || last > 0 && sig.Params().At(last-1).Name() == "msg" {
		return call.Args[min(last, len(call.Args)):], true
	}
	return nil, false
}

// checkLogs returns the log fields in a file that don't match the schema, and records all in used.
func checkLogs(fset *token.FileSet, f *ast.File, info *types.Info, schema map[string]string, used map[string]bool) (bad []string) {
	pairs := func(args []ast.Expr) {
		for ; len(args) > 0; args = args[2:] {
			at, key := fset.Position(args[0].Pos()), info.Types[args[0]].Value
			if key == nil || key.Kind() != constant.String || len(args) == 1 {
				bad = append(bad, fmt.Sprintf("%v: want a constant field name and a value", at))
				return
			}
			name := constant.StringVal(key)
			used[name] = true
			if got := logType(info.TypeOf(args[1])); got != schema[name] {
				bad = append(bad, fmt.Sprintf("%v: the log field %q has type %s, but logSchema says %q", at, name, got, schema[name]))
			}
		}
	}
	for _, decl := range f.Decls {
		var built [][]ast.Expr // the elements that the function puts into slices of type []any
		spreads := false       // the function passes such a slice to a log function
		ast.Inspect(decl, func(n ast.Node) bool {
			switch n := n.(type) {
			case *ast.CompositeLit:
				if fmt.Sprint(info.TypeOf(n)) == "[]any" {
					built = append(built, n.Elts)
				}
			case *ast.CallExpr:
				fields, logs := logFields(n, info)
				switch {
				case n.Ellipsis.IsValid():
					spreads = spreads || logs
				case logs:
					pairs(fields)
				case types.ExprString(n.Fun) == "append" && fmt.Sprint(info.TypeOf(n)) == "[]any":
					built = append(built, n.Args[1:])
				}
			}
			return true
		})
		if fn, ok := decl.(*ast.FuncDecl); spreads || ok && fn.Name.Name == "Every" { // Every spreads through a helper
			for _, elements := range built {
				pairs(elements)
			}
		}
	}
	return bad
}

// Every log field of the library and the daemon has the name and the type that logSchema lists.
func TestLogSchema(t *testing.T) {
	t.Parallel()
	cmd := exec.Command("go", "list", "-buildvcs=false", "-export", "-deps", "-json=ImportPath,Dir,Export,GoFiles", "./examples/kv", "./gossip/blob", "./gossip/group",
		"./gossip/original", "./gossip/sealed", "./gossip/signing", "./gossip/transport/memnet")
	cmd.Dir, cmd.Stderr = root, os.Stderr
	out, err := cmd.Output()
	if err != nil {
		t.Fatalf("go list: %v", err)
	}
	exports, fset := map[string]string{}, token.NewFileSet()
	imp := importer.ForCompiler(fset, "gc", func(path string) (io.ReadCloser, error) { return os.Open(exports[path]) })
	used := map[string]bool{}
	for d := json.NewDecoder(bytes.NewReader(out)); d.More(); { // dependencies come first
		var l listed
		if err := d.Decode(&l); err != nil {
			t.Fatal(err)
		}
		exports[l.ImportPath] = l.Export
		if pkg, ours := strings.CutPrefix(l.ImportPath, module); !ours || matches(pkg, pure) {
			continue
		}
		var files []*ast.File
		for _, name := range l.GoFiles {
			files = append(files, parse(t, fset, filepath.Join(l.Dir, name), nil))
		}
		info := check(fset, imp, l.ImportPath, files)
		for _, f := range files {
			for _, bad := range checkLogs(fset, f, info, logSchema, used) {
				t.Error(bad)
			}
		}
	}

	snakeCase := regexp.MustCompile(`^[a-z]+(_[a-z]+)*$`)
	for name := range logSchema {
		if !snakeCase.MatchString(name) {
			t.Errorf("the log field %q is not in snake_case", name)
		}
		if !used[name] {
			t.Errorf("logSchema lists the field %q, which nothing logs", name)
		}
	}
}

func TestLogSchemaDetectsViolations(t *testing.T) {
	t.Parallel()
	for body, want := range map[string]int{
		`warn("m", "peers", []string{})`:                0,
		`warn("m", "peers", 2)`:                         1,
		`warn("m", "err", "text")`:                      1,
		`warn("m", "peers")`:                            1,
		`key := "peers"; warn("m", key, []string{})`:    1,
		`args := []any{"peers", 2}; warn("m", args...)`: 1,
		`warn("m", append([]any{}, "peers", true)...)`:  1,
	} {
		fset := token.NewFileSet()
		f := parse(t, fset, "p.go", "package p; func warn(msg string, args ...any) {}; func f() {"+body+"}")
		if bad := checkLogs(fset, f, check(fset, nil, "p", []*ast.File{f}), map[string]string{"peers": "list"}, map[string]bool{}); len(bad) != want {
			t.Errorf("%s: got %q, want %d violations", body, bad, want)
		}
	}
}
