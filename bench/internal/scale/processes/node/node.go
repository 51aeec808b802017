// Package node has the command line and the reports that the node programs of bench scale share.
//
// This directory is also built against earlier releases, so it must not import the rest of bench.
// This package must not import the library either, because the memberlist program links it.
package node

import (
	"encoding/binary"
	"flag"
	"fmt"
	"io"
	"net/netip"
	"os"
	"strconv"
	"strings"
	"sync"
	"time"
)

// ReportDelay is how long a node collects events before it writes them. Batches keep the cost of
// reporting low, and nearly independent of the number of events.
const ReportDelay = 250 * time.Millisecond

const namePrefix = "node-"

// Name returns the name of the node with the given index.
func Name(index int) string { return namePrefix + strconv.Itoa(index) }

// Config holds the flags of a node program.
type Config struct {
	Name  string
	Bind  netip.AddrPort
	Seeds []string // empty for the first node
	Key   []byte   // nil for no encryption
	Tag   string   // the generation in decimal, or empty for no tag
}

// An Event is a node's new view of one member.
type Event struct {
	UnixNano   int64
	Member     uint16 // index
	Generation uint16 // from the member's tag, which counts its starts; 0 if it shows no tag
	Live       bool
}

// ReadEvent reads the next event from a node's standard output.
func ReadEvent(r io.Reader) (Event, error) {
	var e Event
	err := binary.Read(r, binary.LittleEndian, &e)
	return e, err
}

// A Reporter writes events to standard output. It is safe for concurrent use.
type Reporter struct {
	mu      sync.Mutex
	pending []Event // a flush is scheduled whenever it is not empty
}

// Report records the state of a member. It ends the process if the benchmark could not have
// started that member.
func (r *Reporter) Report(name, tag string, live bool) {
	e := Event{UnixNano: time.Now().UnixNano(), Live: live}
	e.Member = number(strings.TrimPrefix(name, namePrefix))
	if tag != "" {
		e.Generation = number(tag)
	}

	r.mu.Lock()
	defer r.mu.Unlock()
	if len(r.pending) == 0 {
		time.AfterFunc(ReportDelay, r.flush)
	}
	r.pending = append(r.pending, e)
}

func (r *Reporter) flush() {
	r.mu.Lock()
	defer r.mu.Unlock()
	if err := binary.Write(os.Stdout, binary.LittleEndian, r.pending); err != nil {
		fail(err)
	}
	r.pending = r.pending[:0]
}

func number(s string) uint16 {
	n, err := strconv.ParseUint(s, 10, 16)
	if err != nil {
		fail(fmt.Errorf("unexpected member name or tag: %w", err))
	}
	return uint16(n)
}

// Main parses the flags and calls run, which returns only if the node fails. The process exits when
// its standard input ends, so that it cannot outlive the benchmark.
func Main(run func(Config, *Reporter) error) {
	var c Config
	flag.StringVar(&c.Name, "name", Name(0), "the node's name")
	flag.TextVar(&c.Bind, "bind", netip.MustParseAddrPort("127.0.0.1:0"), "the node's address")
	flag.StringVar(&c.Tag, "tag", "", "the node's generation, which it publishes as a tag")
	seed := flag.String("seed", "", "the address to join")
	key := flag.String("key", "", "the encryption key")
	flag.Parse()
	if *seed != "" {
		c.Seeds = []string{*seed}
	}
	if *key != "" {
		c.Key = []byte(*key)
	}

	go func() {
		_, _ = io.Copy(io.Discard, os.Stdin) // an error also ends the input
		os.Exit(0)
	}()
	fail(run(c, new(Reporter)))
}

func fail(err error) {
	fmt.Fprintln(os.Stderr, err)
	os.Exit(1)
}
