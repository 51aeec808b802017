package wire

import (
	"bytes"
	"errors"
	"fmt"
	"reflect"
	"slices"
	"strings"
	"testing"

	"github.com/vmihailenco/msgpack/v5"
	"pgregory.net/rapid"

	"github.com/insecure-scuttlebutt/scuttlebutt/clock"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/message"
	"github.com/insecure-scuttlebutt/scuttlebutt/model"
)

func TestRoundTrip(t *testing.T) {
	t.Parallel()
	for k := message.Syn; k <= message.Graft; k++ {
		t.Run(k.String(), func(t *testing.T) {
			t.Parallel()
			checkRoundTrip(t, k)
		})
	}
}

func checkRoundTrip(t *testing.T, k message.Kind) {
	c := New("test")
	rapid.Check(t, func(t *rapid.T) {
		m := gen{t: t}.message(k)
		b := c.Encode(m)
		if len(b) != c.Size(m) {
			t.Fatalf("Size = %d, encoded to %d bytes", c.Size(m), len(b))
		}
		got, err := c.Decode(b)
		if err != nil {
			t.Fatalf("Decode(%x): %v", b, err)
		}
		if !reflect.DeepEqual(got, m) {
			t.Fatalf("decoded\n%+v\nwant\n%+v", got, m)
		}
		if again := c.Append([]byte("x"), got); !bytes.Equal(again[1:], b) {
			t.Fatalf("encoded again\n%x\nwant\n%x", again[1:], b)
		}
	})
}

// Every field of message.Message must be set in some sample, and must survive a round trip.
func TestEveryFieldIsEncoded(t *testing.T) {
	t.Parallel()
	c := New("test")
	seen := map[string]bool{}
	for _, m := range append(samples(), absenceSample(testAbsence), reportsSample(true), &message.Message{
		Kind: message.Ack, From: clock.Replica{Node: "a"}, Types: []message.SpaceType{{Space: "s", Type: "map", Basis: message.TypeWritten}},
		Exceptions: []clock.Entry{{Replica: clock.Replica{Node: "a"}}},
		Account:    &message.Account{Below: []clock.Entry{{Replica: clock.Replica{Node: "b"}, Version: 3}}},
	}) {
		got, err := c.Decode(c.Encode(m))
		if err != nil || !reflect.DeepEqual(got, m) {
			t.Errorf("%v: decoded\n%+v, %v, want\n%+v", m.Kind, got, err, m)
		}
		markSetFields(seen, reflect.ValueOf(m))
	}
	for field, used := range seen {
		if !used {
			t.Errorf("no sample sets %s", field)
		}
	}
}

// markSetFields records, for each field of each struct in v, whether it is ever nonzero.
func markSetFields(seen map[string]bool, v reflect.Value) {
	switch v.Kind() {
	case reflect.Pointer:
		if !v.IsNil() {
			markSetFields(seen, v.Elem())
		}
	case reflect.Slice:
		for i := range v.Len() {
			markSetFields(seen, v.Index(i))
		}
	case reflect.Struct:
		for i := range v.NumField() {
			name := v.Type().String() + "." + v.Type().Field(i).Name
			if name == "message.Batch.Hashed" || name == "driver.Update.shared" || name == "driver.Update.lent" || name == "clock.dotList._" {
				continue // only the receiver sets them
			}
			seen[name] = seen[name] || !v.Field(i).IsZero()
			markSetFields(seen, v.Field(i))
		}
	}
}

// Decode rejects every proper prefix of a message, and a message with trailing bytes.
func TestTruncatedAndTrailing(t *testing.T) {
	t.Parallel()
	c := New("test")
	rapid.Check(t, func(t *rapid.T) {
		b := c.Encode(gen{t: t}.anyMessage())
		n := rapid.IntRange(0, len(b)-1).Draw(t, "prefix")
		if _, err := c.Decode(b[:n:n]); !errors.Is(err, ErrMalformed) {
			t.Fatalf("Decode of the first %d of %d bytes of %x = %v, want ErrMalformed", n, len(b), b, err)
		}
		if _, err := c.Decode(append(b, 0xc0)); !errors.Is(err, ErrMalformed) {
			t.Fatalf("Decode of %x with a trailing byte = %v, want ErrMalformed", b, err)
		}
	})
}

// A generic MessagePack decoder can read a whole message.
func TestStandardMsgpack(t *testing.T) {
	t.Parallel()
	c := New("test")
	rapid.Check(t, func(t *rapid.T) {
		m := gen{t: t}.anyMessage()
		b := c.Encode(m)
		r := bytes.NewReader(b)
		v, err := msgpack.NewDecoder(r).DecodeInterface()
		if err != nil {
			t.Fatalf("msgpack: %v: %x", err, b)
		}
		fields, ok := v.([]any)
		if !ok || len(fields) != fieldsIn(m) || r.Len() != 0 {
			t.Fatalf("%x has %d fields and %d trailing bytes, want %d and 0", b, len(fields), r.Len(), fieldsIn(m))
		}
		head := fmt.Sprint(fields[:4])
		if want := fmt.Sprint([]any{Version, "test", uint8(m.Kind), m.From.Node}); head != want {
			t.Fatalf("first fields %v, want %v", head, want)
		}
		if got := len(fields[len(fields)-1].([]any)); got != len(m.Batches) {
			t.Fatalf("%d batches, want %d", got, len(m.Batches))
		}
		for i, b := range m.Batches {
			batch := fields[len(fields)-1].([]any)[i].([]any)
			if n := len(b.Updates); n > 0 {
				if want := slices.Concat(b.Updates[n-1].Value, b.Updates[n-1].Proof()); !bytes.HasPrefix(want, batch[len(batch)-1].([]byte)) {
					t.Fatalf("last element of batch %d is %x, want %x", i, batch[len(batch)-1], want)
				}
			}
		}
	})
}

func TestDecodeAliasesInput(t *testing.T) {
	t.Parallel()
	c := New("test")
	b := c.Encode(bulk(1, 10, burst))
	m, err := c.Decode(b)
	if err != nil {
		t.Fatal(err)
	}
	u := m.Batches[0].Updates[0]
	if &u.Value[9] != &b[len(b)-1] || cap(u.Value) != 10 {
		t.Error("the decoded value does not alias exactly its 10 bytes of the input")
	}
}

func TestEmptyIsNil(t *testing.T) {
	t.Parallel()
	c := New("")
	m := &message.Message{Kind: message.Push, Digest: message.Digest{Full: true, Entries: []message.DigestEntry{}},
		Exceptions: []clock.Entry{}, Hashes: []message.SpaceHash{}, Reports: []message.Report{}, Retired: []message.Retirement{},
		Batches: []message.Batch{{Through: 1, Updates: []*model.Update{{Version: 1, Key: []byte{}, Deps: clock.NewDots([]clock.Dot{})}}}},
	}
	want := &message.Message{Kind: message.Push, Digest: message.Digest{Full: true},
		Batches: []message.Batch{{Through: 1, Updates: []*model.Update{{Version: 1}}}},
	}
	got, err := c.Decode(c.Encode(m))
	if err != nil || !reflect.DeepEqual(got, want) {
		t.Errorf("decoded %+v, %v, want %+v", got, err, want)
	}
}

func TestEmptyFieldsCostOneByte(t *testing.T) {
	t.Parallel()
	const arrayHeader, times = 3, 3 // the times are an array of their own
	if n, want := New("").Size(&message.Message{Kind: message.Syn}), arrayHeader+messageFields+times; n != want {
		t.Errorf("empty message takes %d bytes, want %d", n, want)
	}
}

func TestVersionAndCluster(t *testing.T) {
	t.Parallel()
	m := &message.Message{Kind: message.Syn}
	b := New("red").Encode(m)
	for _, tt := range []struct {
		name string
		b    []byte
		want error
	}{
		{"other cluster", New("blue").Encode(m), ErrCluster},
		{"other version", bytes.Replace(b, []byte{Version}, []byte{Version + 1}, 1), ErrVersion},
		{"earlier version", bytes.Replace(b, []byte{Version}, []byte{oldestVersion - 1}, 1), ErrVersion},
		{"other version, other length", []byte{0x92, Version + 6, 0xc0}, ErrVersion},
		{"too few fields", []byte{0x92, Version, 0xa3, 'r', 'e', 'd'}, ErrMalformed},
		{"nothing", nil, ErrMalformed},
		{"no array", []byte("hello"), ErrMalformed},
	} {
		got, err := New("red").Decode(tt.b)
		if !errors.Is(err, tt.want) || got != nil {
			t.Errorf("%s: Decode(%x) = %v, %v, want %v", tt.name, tt.b, got, err, tt.want)
		}
		if err != nil && !strings.HasPrefix(err.Error(), "wire: ") {
			t.Errorf("%s: error %q does not name the package", tt.name, err)
		}
	}
}

func TestEncodePanics(t *testing.T) {
	t.Parallel()
	up := func(node string, v clock.Version) *model.Update {
		return &model.Update{Replica: clock.Replica{Node: node}, Version: v}
	}
	for name, b := range map[string]message.Batch{
		"span":          {Through: message.MaxSpan + 1},
		"negative span": {From: 2, Through: 1},
		"count":         {Through: 1 << 20, Updates: make([]*model.Update, message.MaxBatch+1)},
		"replica":       {Through: 9, Updates: []*model.Update{up("x", 1)}},
		"order":         {Through: 9, Updates: []*model.Update{up("", 2), up("", 2)}},
		"from":          {From: 3, Through: 9, Updates: []*model.Update{up("", 3)}},
		"through":       {Through: 9, Updates: []*model.Update{up("", 10)}},
	} {
		t.Run(name, func(t *testing.T) {
			defer func() {
				if recover() == nil {
					t.Error("Encode did not panic")
				}
			}()
			New("").Append(nil, &message.Message{Kind: message.Push, Batches: []message.Batch{b}})
		})
	}
}

// Earlier messages do not affect a Decoder's result.
func TestDecoderMatchesCodec(t *testing.T) {
	t.Parallel()
	c := New("test")
	d := c.Decoder()
	rapid.Check(t, func(t *rapid.T) {
		b := c.Encode(gen{t: t}.anyMessage())
		if rapid.IntRange(0, 9).Draw(t, "cut") == 0 {
			b = b[:rapid.IntRange(0, len(b)-1).Draw(t, "length")]
		}
		got, err := d.Decode(b)
		want, wantErr := c.Decode(b)
		if wantErr == nil && want.Kind == message.Push && want.CatchUp {
			cloneUpdates(want)
		}
		if fmt.Sprint(err) != fmt.Sprint(wantErr) || !reflect.DeepEqual(got, want) {
			t.Fatalf("got %+v, %v, want %+v, %v", got, err, want, wantErr)
		}
	})
}

// cloneUpdates replaces the updates in a message's batches with copies.
func cloneUpdates(m *message.Message) {
	for i := range m.Batches {
		for j, u := range m.Batches[i].Updates {
			m.Batches[i].Updates[j] = u.Clone()
		}
	}
}

// The updates of a catch-up stay valid after the next message is decoded, even from the same
// buffer.
func TestDecoderCopiesCatchUpUpdates(t *testing.T) {
	c := New("test")
	d := c.Decoder()
	r := clock.Replica{Node: "r", Epoch: 1}
	message := func(word string) []byte {
		b := message.Batch{Replica: r, Through: 100}
		for v := range b.Through {
			b.Updates = append(b.Updates, &model.Update{Replica: r, Version: v + 1, Space: "s", Key: fmt.Append(nil, "key ", v), Value: []byte(word)})
		}
		return c.Encode(&message.Message{Kind: message.Push, CatchUp: true, From: r, Batches: []message.Batch{b}})
	}
	b := message("first")
	m, err := d.Decode(b)
	if err != nil {
		t.Fatal(err)
	}
	updates := slices.Clone(m.Batches[0].Updates)
	copy(b, message("other"))
	if _, err := d.Decode(b); err != nil {
		t.Fatal(err)
	}
	for i, u := range updates {
		if u.Version != clock.Version(i+1) || string(u.Key) != fmt.Sprint("key ", i) || string(u.Value) != "first" {
			t.Fatalf("after the next Decode, update %d is %v %q = %q, want it unchanged", i, u.Dot, u.Key, u.Value)
		}
	}
}

// After the first message, a Decoder allocates no memory for updates. It does not reuse the memory
// of a part of a split digest, because the engine keeps that message.
func TestDecoderReusesMemory(t *testing.T) {
	c := New("test")
	d := c.Decoder()
	b := pushWithField(messageFields-1, func(w *writer) { bareUpdates(w, 1000) })
	for range 2 {
		if _, err := d.Decode(b); err != nil {
			t.Fatal(err)
		}
	}
	const pointers = 1000 * 8 // allocating the updates would take twenty times as much
	if used := allocated(func() { _, _ = d.Decode(b) }); used > 4*pointers {
		t.Errorf("decoding 1000 updates allocated %d bytes, want at most %d", used, 4*pointers)
	}
	part := &message.Message{Kind: message.Ack, Digest: message.Digest{Full: true, Part: 1, Parts: 2}}
	for _, m := range samples() {
		if len(m.Batches) > 0 && len(m.Batches[0].Updates) > 0 {
			part.Batches = m.Batches
		}
	}
	first, err := d.Decode(c.Encode(part))
	if err != nil {
		t.Fatal(err)
	}
	if _, err := d.Decode(b); err != nil {
		t.Fatal(err)
	}
	if want, _ := c.Decode(c.Encode(part)); !reflect.DeepEqual(first, want) {
		t.Errorf("a part of a digest was overwritten: %+v, want %+v", first, want)
	}
}
