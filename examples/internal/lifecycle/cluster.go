//go:build long || system

// Package lifecycle starts and stops processes of the command in ./member, and checks that their cluster
// loses nothing. It does not import the library: it compares the members with its own record of the writes.
package lifecycle

import (
	"bytes"
	"encoding/json"
	"io"
	"net/http"
	"os"
	"os/exec"
	"slices"
	"testing"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/examples/internal/proctest"
)

// A Cluster is a set of processes, and the data that they must have. Its methods end the test if they fail.
type Cluster struct {
	Members []*Member // the running ones, oldest first

	t      *testing.T
	flags  func(name string) []string
	want   state
	blobs  map[string]command // the last Put of each pinned name
	serial int                // makes keys and values unique
}

// A Member is one process.
type Member struct {
	process                 *proctest.Process
	name, dir, gossip, http string
}

// A state has the contents of each map, the references of the "pins", and the names of the "stores".
type state map[string]map[string]string

// A command is one call that a member makes.
type command struct {
	Op, Map, Key, Value string
	Content             []byte
	Copies              int
}

// New returns a cluster with one member for each program. All of them have the initial data.
func New(t *testing.T, programs ...string) *Cluster {
	t.Helper()
	return NewWithFlags(t, func(string) []string { return nil }, programs...)
}

// NewWithFlags is like New, but each start of a member gets the flags for that member's name.
func NewWithFlags(t *testing.T, flags func(name string) []string, programs ...string) *Cluster {
	t.Helper()
	c := &Cluster{
		t:     t,
		flags: flags,
		want:  state{"node": {}, "memory": {}, "stored": {}, "pins": {}, "stores": {}},
		blobs: map[string]command{},
	}
	for _, program := range programs {
		c.Add(program)
	}
	c.AwaitState()
	c.do(c.Members[0], nil, c.planWrites(c.Members[0])...)
	c.AwaitState()
	return c
}

// Add starts a member with a new name and an empty directory.
func (c *Cluster) Add(program string) {
	c.t.Helper()
	c.Start(&Member{name: c.unique("member"), dir: c.t.TempDir(), gossip: proctest.LoopbackHost() + ":0"}, program)
}

// Start starts a member that is not running, with the same name, address, and directory.
func (c *Cluster) Start(m *Member, program string) {
	c.t.Helper()
	args := append(c.flags(m.name), m.name, m.dir, m.gossip)
	for _, seed := range c.Members {
		args = append(args, seed.gossip)
	}
	m.process = proctest.Start(c.t, m.name, exec.Command(program, args...))
	m.gossip, m.http = m.process.AwaitServing(m.name)
	c.Members, c.want["stores"][m.name] = append(c.Members, m), "open"
}

// Stop has a member drain, write and delete keys, and make the given call immediately afterward. It
// kills the process as soon as the call has returned.
func (c *Cluster) Stop(m *Member, call string) {
	c.t.Helper()
	commands := append([]command{{Op: "Drain"}}, c.planWrites(m)...)
	commands = append(commands, command{Op: call})
	began := time.Now()
	c.do(m, nil, commands...)
	m.process.Kill()
	c.t.Logf("%s: the last writes and %s took %v", m.name, call, time.Since(began))
	c.Members = slices.DeleteFunc(c.Members, func(other *Member) bool { return other == m })
	delete(c.want["stores"], m.name)
}

// Remove calls Stop, and then deletes the member's directory.
func (c *Cluster) Remove(m *Member, call string) {
	c.t.Helper()
	c.Stop(m, call)
	if err := os.RemoveAll(m.dir); err != nil {
		c.t.Fatal(err)
	}
}

// do runs commands on a member, and decodes the result of the last into result, unless that is nil.
func (c *Cluster) do(m *Member, result any, commands ...command) {
	c.t.Helper()
	body, err := json.Marshal(commands)
	if err != nil {
		c.t.Fatal(err)
	}
	resp, err := (&http.Client{Timeout: 2 * time.Minute}).Post("http://"+m.http, "application/json", bytes.NewReader(body))
	if err != nil {
		c.t.Fatalf("%s: %v", m.name, err)
	}
	defer resp.Body.Close()
	body, err = io.ReadAll(resp.Body)
	if err != nil || resp.StatusCode != http.StatusOK {
		c.t.Fatalf("%s: %s: %.2000s (%v)", m.name, resp.Status, body, err)
	}
	if err := json.Unmarshal(body, &result); err != nil {
		c.t.Fatalf("%s: %v", m.name, err)
	}
}

func (c *Cluster) stateOf(m *Member) (s state) {
	c.t.Helper()
	c.do(m, &s, command{Op: "State"})
	return s
}
