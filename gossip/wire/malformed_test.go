package wire

import (
	"bytes"
	"errors"
	"math"
	"reflect"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/insecure-scuttlebutt/scuttlebutt/clock"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/message"
	"github.com/insecure-scuttlebutt/scuttlebutt/model"
)

// checkDecode checks the properties that hold for any input: Decode does not panic, and a message
// that it accepts survives another round trip. It returns the message, or nil if b is invalid.
func checkDecode(t *testing.T, c *Codec, b []byte) *message.Message {
	t.Helper()
	if _, size := Header(b); size < 0 || size > len(b) {
		t.Fatalf("Header(%x) has size %d", b, size)
	}
	m, err := c.Decode(b)
	if err != nil {
		if !errors.Is(err, ErrMalformed) && !errors.Is(err, ErrVersion) && !errors.Is(err, ErrCluster) {
			t.Fatalf("Decode(%x) = %v, want ErrMalformed, ErrVersion, or ErrCluster", b, err)
		}
		return nil
	}
	again := c.Encode(m)
	if size := c.Size(m); size != len(again) {
		t.Fatalf("Size = %d, encoded to %d bytes: %x", size, len(again), b)
	}
	got, err := c.Decode(again)
	if err != nil || !reflect.DeepEqual(got, m) {
		t.Fatalf("%x decoded to\n%+v\nbut its new encoding %x decoded to\n%+v, %v", b, m, again, got, err)
	}
	return m
}

// Each byte of each sample is replaced in turn with the codes of several MessagePack types.
func TestMutations(t *testing.T) {
	t.Parallel()
	c := New("test")
	for n, good := range slices.Concat(recorded(t, "version-15.hex"), recorded(t, "older-versions.hex")) {
		t.Run(strconv.Itoa(n), func(t *testing.T) {
			t.Parallel()
			b := bytes.Clone(good)
			for i := range good {
				for _, v := range []byte{0, 6, 0x7f, 0x80, 0x93, 0xa3, 0xc0, 0xc6, 0xcf, 0xdd, 0xff} {
					b[i] = v
					checkDecode(t, c, b)
				}
				b[i] = good[i]
			}
		})
	}
}

// Encode does not validate these messages, but Decode rejects them.
func TestInvalidMessages(t *testing.T) {
	t.Parallel()
	c := New("test")
	long := strings.Repeat("x", message.MaxName+1)
	update := func(r clock.Replica, v clock.Version) *model.Update {
		return &model.Update{Replica: r, Version: v}
	}
	for name, corrupt := range map[string]func(m *message.Message){
		"kind 0":          func(m *message.Message) { m.Kind = 0 },
		"kind 13":         func(m *message.Message) { m.Kind = 13 },
		"long sender":     func(m *message.Message) { m.From.Node = long },
		"long node":       func(m *message.Message) { m.Exceptions = []clock.Entry{{Replica: clock.Replica{Node: long}}} },
		"long space":      func(m *message.Message) { m.Repair.Space = long },
		"NaN rate":        func(m *message.Message) { m.Rates.Desired = math.NaN() },
		"infinite rate":   func(m *message.Message) { m.Rates.Maximum = math.Inf(1) },
		"negative rate":   func(m *message.Message) { m.Rates.Capacity = -1 },
		"part":            func(m *message.Message) { m.Digest.Part = 1 },
		"part of parts":   func(m *message.Message) { m.Digest.Part, m.Digest.Parts = 3, 3 },
		"digest order":    func(m *message.Message) { m.Digest.Entries = make([]message.DigestEntry, 2) },
		"no repair":       func(m *message.Message) { m.Repair = nil },
		"repair in a FIN": func(m *message.Message) { m.Kind = message.Fin },
		"phase 0":         func(m *message.Message) { m.Repair.Phase = 0 },
		"phase 8":         func(m *message.Message) { m.Repair.Phase = 8 },
		"dot 0":           func(m *message.Message) { m.Repair.Dots = make([]message.RepairDot, 1) },
		"dot order":       func(m *message.Message) { m.Repair.Dots = []message.RepairDot{{Version: 3}, {Version: 3}} },
		"update 0":        func(m *message.Message) { m.Repair.Updates = []*model.Update{update(m.From, 0)} },
		"update order": func(m *message.Message) {
			m.Repair.Updates = []*model.Update{update(m.From, 2), update(m.From, 1)}
		},
		"run order": func(m *message.Message) {
			m.Repair.Updates = []*model.Update{update(clock.Replica{Node: "b"}, 1), update(clock.Replica{Node: "a"}, 1)}
		},
		"overflow": func(m *message.Message) {
			m.Batches = []message.Batch{{From: math.MaxUint64, Through: math.MaxUint64}}
			m.Repair.Updates = []*model.Update{update(m.From, math.MaxUint64), update(m.From, math.MaxUint64)}
		},
	} {
		m := &message.Message{Kind: message.Repair, Repair: &message.RepairStep{Phase: message.RepairAsk}}
		if _, err := c.Decode(c.Encode(m)); err != nil {
			t.Fatalf("%s: Decode rejects the unmodified message: %v", name, err)
		}
		corrupt(m)
		if got, err := c.Decode(c.Encode(m)); !errors.Is(err, ErrMalformed) {
			t.Errorf("%s: Decode = %+v, %v, want ErrMalformed", name, got, err)
		}
	}
}

// Decode rejects a batch in which a version or timestamp would overflow. Encode cannot produce such
// a batch, so the test writes it element by element.
func TestOverflow(t *testing.T) {
	t.Parallel()
	c := New("test")
	for _, tt := range []struct {
		what       string
		from, span uint64
		update     uint64 // the update's first element
		want       string // part of the error message, or "" if the batch is valid
	}{
		{"the last version", math.MaxUint64 - 1, 1, timeTicks, ""},
		{"a version after the last", math.MaxUint64 - 1, 2, timeTicks, "span of a batch"},
		{"the largest time difference", 0, 1, maxMillis<<flagBits | timeMillis, ""},
		{"a larger time difference", 0, 1, (maxMillis+1)<<flagBits | timeMillis, "time of an update"},
		{"a larger time difference with a counter", 0, 1, (maxMillis+1)<<flagBits | timeLogical, "time of an update"},
	} {
		m, err := c.Decode(pushWithField(messageFields-1, func(w *writer) {
			bl := w.begin(1)
			l := w.begin(batchElements(1))
			w.uint(1) // the replica is the sender
			w.uint(tt.from)
			w.uint(tt.span)
			w.uint(0)
			w.bool(false)
			w.uint(1)
			w.uint(tt.update)
			if tt.update&timeMask == timeLogical {
				w.uint(0)
			}
			w.bin(nil)
			w.bin(nil)
			w.end(l)
			w.end(bl)
		}))
		switch {
		case tt.want == "" && (err != nil || uint64(m.Batches[0].Through) != tt.from+tt.span):
			t.Errorf("%s: Decode = %+v, %v, want a batch through %d", tt.what, m, err, tt.from+tt.span)
		case tt.want != "" && (!errors.Is(err, ErrMalformed) || !strings.Contains(err.Error(), tt.want)):
			t.Errorf("%s: decoded to %+v, %v; want an error that names the %s", tt.what, m, err, tt.want)
		}
	}
}

func FuzzSyn(f *testing.F) { fuzzKind(f, message.Syn) }

func FuzzAck(f *testing.F) { fuzzKind(f, message.Ack) }

func FuzzFin(f *testing.F) { fuzzKind(f, message.Fin) }

func FuzzPull(f *testing.F) { fuzzKind(f, message.Pull) }

func FuzzPush(f *testing.F) { fuzzKind(f, message.Push) }

func FuzzRepair(f *testing.F) { fuzzKind(f, message.Repair) }

func FuzzLive(f *testing.F) { fuzzKind(f, message.Live) }

// fuzzKind fuzzes Decode, starting from messages of one kind. The cluster name is empty to keep
// inputs short.
func fuzzKind(f *testing.F, k message.Kind) {
	c := New("")
	for _, m := range samples() {
		if m.Kind == k {
			f.Add(c.Encode(m))
		}
	}
	m := &message.Message{Kind: k}
	if k == message.Repair {
		m.Repair = &message.RepairStep{Phase: message.RepairHashes}
	}
	f.Add(c.Encode(m))
	f.Fuzz(func(t *testing.T, b []byte) {
		checkDecode(t, c, b)
		used := allocated(func() { _, _ = c.Decode(b) })
		// Allow for allocations by the fuzzer itself.
		if limit := uint64(MaxGrowth*len(b) + 64<<10); used > limit {
			t.Errorf("decoding %d bytes allocated %d, limit %d", len(b), used, limit)
		}
	})
}
