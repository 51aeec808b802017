// Package node has the flags, commands, and reports that the node programs of bench scale share.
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

// Key returns the 20-byte key with the given number.
func Key(number uint32) string { return fmt.Sprintf("%020d", number) }

// Config holds the flags and the input of a node program.
type Config struct {
	Name  string
	Bind  netip.AddrPort
	Seeds []string // empty for the first node
	Key   []byte   // nil for no encryption
	Tag   string   // the generation in decimal, or empty for no tag

	Commands <-chan Command
}

// A Kind says what an event is about.
type Kind uint8

const (
	MemberChanged Kind = iota // the node has a new view of one member
	Arrived                   // the node shows the key with the event's Number
	Counted                   // the node retains Number updates, including tombstones
	Collected                 // the node has no tombstones, and no vector entries of ended processes
)

// An Event is something that a node has observed.
type Event struct {
	UnixNano int64
	Kind     Kind
	Number   uint32

	// The remaining fields are for MemberChanged.
	Member     uint16 // index
	Generation uint16 // from the member's tag, which counts its starts; 0 if it shows no tag
	Live       bool
}

// Time returns the time of the observation.
func (e Event) Time() time.Time { return time.Unix(0, e.UnixNano) }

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
	r.add(e)
}

// ReportArrival records that the node shows a key. It ends the process unless the key is from
// [Key].
func (r *Reporter) ReportArrival(key string) {
	n, err := strconv.ParseUint(key, 10, 32)
	if err != nil {
		fail(fmt.Errorf("unexpected key: %w", err))
	}
	r.add(Event{UnixNano: time.Now().UnixNano(), Kind: Arrived, Number: uint32(n)})
}

// ReportCount records how many updates the node retains.
func (r *Reporter) ReportCount(updates int) {
	r.add(Event{UnixNano: time.Now().UnixNano(), Kind: Counted, Number: uint32(updates)})
}

// ReportCollected records that the node has collected the leftovers of ended processes.
func (r *Reporter) ReportCollected() {
	r.add(Event{UnixNano: time.Now().UnixNano(), Kind: Collected})
}

func (r *Reporter) add(e Event) {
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

// Main parses the flags and calls run, which returns when the node has left or failed. The process
// also exits when its standard input ends, so that it cannot outlive the benchmark.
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

	commands := make(chan Command, 1000) // a blocked write must not hide the end of the input
	c.Commands = commands
	go readCommands(commands)
	if err := run(c, new(Reporter)); err != nil {
		fail(err)
	}
}

func fail(err error) {
	fmt.Fprintln(os.Stderr, err)
	os.Exit(1)
}
