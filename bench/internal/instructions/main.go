//go:build long

// Instructions prints the number of instructions that it takes to read and write several types of
// values. It runs itself under Valgrind's callgrind, with the garbage collector off. It uses only
// the public API, so that a copy of it also runs in a checkout of release 0.9.
//
// It has a build tag because its many type arguments are slow to compile. Valgrind needs the
// symbol table, which go run omits by default:
//
//	go run -tags long -ldflags=-s=false ./bench/internal/instructions
package main

import (
	"context"
	"flag"
	"fmt"
	"log"
	"net/netip"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip"
	"github.com/insecure-scuttlebutt/scuttlebutt/model"
)

type endpoint[A any] struct {
	Addr   A
	Zone   string
	Weight int
}

type feature[P ~int] struct {
	Enabled bool
	Percent P
	Teams   []string
	Labels  map[string]string
	Changed time.Time
	Rules   []rule
}

type rule struct {
	Attribute, Op string
	Values        []string
	Percent       int
}

type enum int

func main() {
	child := flag.Bool("child", false, "run the workload instead of Valgrind")
	flag.Parse()
	if !*child {
		must(count())
		return
	}

	const addr = "127.0.0.1:80"
	run("string", 2000, func(i int) string { return fmt.Sprint("value", i) })
	run("flat", 2000, endpoints(addr))
	run("pointer", 2000, func(i int) *endpoint[string] { return new(endpoints(addr)(i)) })
	run("77B", 2000, features[int](0))
	run("5KB", 100, features[int](20))
	run("flat+duration", 2000, endpoints(time.Minute))
	run("flat+map", 2000, endpoints(map[string]int{"cpu": 4, "disk": 500, "memory": 16}))
	run("flat+enum", 2000, endpoints(enum(3)))
	run("flat+netip", 2000, endpoints(netip.MustParseAddrPort(addr)))
	run("5KB+enum", 100, features[enum](20))
	runUnknownField(2000, endpoints(addr))
}

func endpoints[A any](addr A) func(int) endpoint[A] {
	return func(i int) endpoint[A] { return endpoint[A]{addr, "eu", i} }
}

func features[P ~int](rules int) func(int) feature[P] {
	f := feature[P]{Enabled: true, Percent: 10, Teams: []string{"red", "blue"}, Labels: map[string]string{"owner": "search"}}
	for range rules {
		r := rule{Attribute: "user", Op: "in", Percent: 50}
		for i := range 16 {
			r.Values = append(r.Values, fmt.Sprintf("user-%07d", i))
		}
		f.Rules = append(f.Rules, r)
	}

	return func(i int) feature[P] {
		f.Changed = time.Unix(1.8e9+int64(i), 0)
		return f
	}
}

// count runs the workload under callgrind, and prints the instructions per value of each part.
func count() error {
	dir, err := os.MkdirTemp("", "instructions")
	if err != nil {
		return err
	}
	defer func() { _ = os.RemoveAll(dir) }()

	dumps := filepath.Join(dir, "dump")
	cmd := exec.Command("valgrind", "-q", "--tool=callgrind", "--dump-before=main.mark", "--callgrind-out-file="+dumps, os.Args[0], "-child")
	cmd.Env = append(os.Environ(), "GOGC=off", "GOMAXPROCS=1", "GODEBUG=asyncpreemptoff=1")
	cmd.Stderr = os.Stderr
	out, err := cmd.Output()
	if err != nil {
		return err
	}

	summary := regexp.MustCompile(`summary: \d+`)
	for i, line := range strings.Split(strings.TrimSpace(string(out)), "\n") {
		dump, err := os.ReadFile(fmt.Sprint(dumps, ".", 2*i+2)) // each part ends at its second mark
		if err != nil {
			return fmt.Errorf("no counts from callgrind, which needs -ldflags=-s=false: %w", err)
		}

		var name string
		var n, total int64
		if _, err := fmt.Sscan(line, &name, &n); err != nil {
			return err
		}
		if _, err := fmt.Sscanf(string(summary.Find(dump)), "summary: %d", &total); err != nil {
			return err
		}
		fmt.Printf("%-24s %8d\n", name, total/n)
	}
	return nil
}

// mark makes callgrind write its counts and reset them.
//
//go:noinline
func mark() {}

// run measures each call with n values.
func run[V any](name string, n int, value func(int) V) {
	measure := func(call string, f func()) {
		mark()
		f()
		mark()
		fmt.Println(name+"/"+call, n)
	}
	keys, values := make([]string, n), make([]V, n)
	for i := range n {
		keys[i] = strconv.Itoa(i)
		values[i] = value(i)
	}
	measureEach := func(call string, f func(i int)) {
		all := func() {
			for i := range n {
				f(i)
			}
		}
		all() // warm up
		measure(call, all)
	}

	ctx := context.Background()
	var m model.Map[V]
	alone := start("alone")
	must(alone.Attach("map", &m))
	measureEach("Set", func(i int) { must(m.Set(ctx, keys[i], values[i])) })
	measureEach("Get", func(i int) { m.Get(keys[i]) })
	measureEach("GetShared", func(i int) { m.GetShared(keys[i]) })
	must(alone.Close())

	var set, fetched model.Set[V]
	a, b := start("a"), start("b")
	must(a.Attach("set", &set))
	must(b.Attach("set", &fetched))
	for _, v := range values {
		must(set.Add(ctx, "s", v))
	}
	measure("fetch", func() {
		_, err := b.Join(ctx, a.Status().Addr)
		must(err)
		must(b.Await(ctx, a.Token()))
	})
	if got := fetched.Len("s"); got != n {
		log.Fatalf("%s: fetched %d elements, want %d", name, got, n)
	}
	must(a.Close())
	must(b.Close())
}

// runUnknownField measures Get on a node whose type lacks one of the stored fields.
func runUnknownField(n int, value func(int) endpoint[string]) {
	var newer model.Map[endpoint[string]]
	var older model.Map[struct{ Addr, Zone string }]
	a, b := start("a"), start("b")
	must(a.Attach("map", &newer))
	must(b.Attach("map", &older))

	ctx := context.Background()
	must(newer.Set(ctx, "key", value(n)))
	_, err := b.Join(ctx, a.Status().Addr)
	must(err)
	must(b.Await(ctx, a.Token()))
	if _, ok := older.Get("key"); !ok {
		log.Fatal("cannot read a value with an unknown field")
	}

	mark()
	for range n {
		older.Get("key")
	}
	mark()
	fmt.Println("flat+unknown/Get", n)
	must(a.Close())
	must(b.Close())
}

func start(name string) *gossip.Node {
	node, err := gossip.Start(context.Background(), gossip.Config{Name: name, Bind: "127.0.0.1:0"})
	must(err)
	return node
}

func must(err error) {
	if err != nil {
		log.Fatal(err)
	}
}
