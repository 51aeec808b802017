package stream

import (
	"bytes"
	"errors"
	"slices"
	"testing"

	"pgregory.net/rapid"
)

// Whatever the sequence of headers, the receiver restores each message.
func TestPatchRoundTrip(t *testing.T) {
	t.Parallel()
	rapid.Check(t, func(t *rapid.T) {
		var sent, read lastHeader
		full := noise(maxHeader)
		for range 10 {
			for range rapid.IntRange(0, 30).Draw(t, "changes") {
				full[rapid.IntRange(0, maxHeader-1).Draw(t, "at")]++
			}
			header := full[:rapid.IntRange(1, maxHeader).Draw(t, "size")]
			patch := sent.appendPatch(nil, header)
			if len(patch) > len(header)+maxPatchOverhead {
				t.Fatalf("a header of %d bytes has a patch of %d", len(header), len(patch))
			}
			want := slices.Concat(header, []byte("rest"))
			if got, err := read.restore(append(patch, "rest"...), len(want)); err != nil || !bytes.Equal(got, want) {
				t.Fatalf("restore = %x, %v; want %x", got, err, want)
			}
		}
	})
}

// The encoding of patches must never change.
func TestPatchGolden(t *testing.T) {
	t.Parallel()
	var h lastHeader
	for _, tt := range []struct{ header, want string }{
		{"sequence 1", "\x07sequenc\x03e 1\x00"},
		{"sequence 2", "\x492\x00"},
		{"Sequence 2!", "\x01S\x49!\x00"},
		{"Seq", "\x18\x00"},
	} {
		if got := h.appendPatch(nil, []byte(tt.header)); string(got) != tt.want {
			t.Errorf("the patch for %q is %q, want %q", tt.header, got, tt.want)
		}
	}
}

func TestInvalidPatches(t *testing.T) {
	t.Parallel()
	const limit = 2 * maxHeader
	for name, body := range map[string]string{
		"empty":                  "",
		"no end":                 "\x01a",
		"truncated":              "\x03a",
		"beyond the last header": "\x28\x00",
		"after new bytes":        "\x05abcde\x08\x00",
		"long header":            string(new(lastHeader).appendPatch(nil, make([]byte, maxHeader+1))),
		"long message":           "\x20\x00" + string(make([]byte, limit-3)),
	} {
		h := append(make(lastHeader, 0, 64), "last"...)
		if msg, err := h.restore([]byte(body), limit); !errors.Is(err, errMalformed) {
			t.Errorf("%s: restore = %q, %v; want errMalformed", name, msg, err)
		}
	}
}

// Patched frames are not allowed during the handshake.
func TestPatchedHello(t *testing.T) {
	c := newIsolatedLinks(t, nil).newHandshake(newScriptedConn([]byte{0x20, 0, 0, 2, 0, 7}), false).conn
	if msg, err := c.readFrame(100); !errors.Is(err, errMalformed) {
		t.Errorf("readFrame = %q, %v; want errMalformed", msg, err)
	}
}

// FuzzPatches checks that patched frames never yield a message beyond the limit.
func FuzzPatches(f *testing.F) {
	f.Add([]byte("\x20\x00\x00\x05\x02ab\x00c\x20\x00\x00\x03\x09x\x00"))
	f.Add([]byte("\x38\x00\x00\x02\xf8\x00"))
	l := newIsolatedLinks(f, nil)
	f.Fuzz(func(t *testing.T, b []byte) {
		const limit = 100
		c := l.newHandshake(newScriptedConn(b), false).conn
		c.headerFunc = &l.headerFunc
		for msg, err := c.readFrame(limit); err == nil; msg, err = c.readFrame(limit) {
			if len(msg) > limit {
				t.Fatalf("read %d bytes from %q, want at most %d", len(msg), b, limit)
			}
		}
	})
}
