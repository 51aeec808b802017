package value

import "fmt"

const (
	// maxSize is the maximum size in bytes of an encoded value. It exceeds every node's limit.
	maxEncoded = 16 << 20
	// depthCheckInterval is the number of bytes written between checks of the nesting depth. It
	// bounds the recursion of the msgpack package.
	unchecked = 4 << 10
)

var errDeep = fmt.Errorf("msgpack: arrays and maps nested deeper than %d", maxDepth)

// tooLargeError is the error for a value that exceeds maxSize.
type tooLarge struct{}

func (tooLarge) Error() string { return "engine: update is larger than MaxUpdate" }

// Is matches gossip.ErrTooLarge, which this package cannot import, by its text.
func (t tooLarge) Is(target error) bool { return target.Error() == t.Error() }

// limitWriter collects the encoding of a value, and fails once it is too large or nested too deeply
// to be read back. That also stops the encoding of a cyclic value.
type valueWriter struct {
	b     []byte
	begin int   // offset in b of the value
	at    int   // offset of the first header whose depth has not been checked
	open  []int // number of values remaining in each array or map that encloses pos
}

// Write implements io.Writer.
func (w *valueWriter) Write(p []byte) (int, error) {
	w.b = append(w.b, p...)
	return len(p), w.check()
}

// WriteByte implements io.ByteWriter.
func (w *valueWriter) WriteByte(c byte) error {
	w.b = append(w.b, c)
	return w.check()
}

func (w *valueWriter) check() error {
	switch {
	case len(w.b)-w.begin > maxEncoded:
		return fmt.Errorf("%w: more than %d bytes of msgpack", tooLarge{}, maxEncoded)
	case len(w.b)-w.at > unchecked:
		return w.look()
	}
	return nil
}

// field returns the name of the top-level field that is being written, followed by a colon, or ""
// if the value is not a struct or map.
func (w *valueWriter) field() string {
	h, _ := headOf(w.b[w.begin:])
	if !h.isMap {
		return ""
	}
	s := scan{b: w.b}
	for key := w.begin + h.size; ; {
		at, ok := s.value(key, len(w.b), 0, nil)
		if !ok {
			return ""
		}
		name := nameOf(w.b[key:at])
		if key, ok = s.value(at, len(w.b), 0, nil); !ok {
			return name + ": "
		}
	}
}

// finish checks the depth of the remaining bytes.
func (w *valueWriter) finish() error {
	if len(w.b)-w.begin <= maxDepth { // too short to nest that deeply
		return nil
	}
	return w.look()
}

// checkDepth checks the nesting depth of the bytes written since the last check.
func (w *valueWriter) look() error {
	for w.at < len(w.b) {
		for len(w.open) > 0 && w.open[len(w.open)-1] == 0 {
			w.open = w.open[:len(w.open)-1]
		}
		if len(w.open) > maxDepth {
			return fmt.Errorf("%s%w", w.field(), errDeep)
		}
		h, ok := headOf(w.b[w.at:])
		if !ok {
			break // the header is incomplete
		}
		w.at += h.size + h.data
		if n := len(w.open); n > 0 {
			w.open[n-1]--
		}
		if h.values > 0 {
			w.open = append(w.open, h.values)
		}
	}
	return nil
}
