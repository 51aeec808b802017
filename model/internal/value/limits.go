package value

import "fmt"

const (
	// maxSize is the maximum size in bytes of an encoded value. It exceeds every node's limit.
	maxSize = 16 << 20
	// initialSize is the initial capacity in bytes of an encoding buffer.
	initialSize = 128
	// depthCheckInterval is the number of bytes written between checks of the nesting depth. It
	// bounds the recursion of the msgpack package.
	depthCheckInterval = 4 << 10
)

var errDeep = fmt.Errorf("msgpack: arrays and maps nested deeper than %d", maxDepth)

// tooLargeError is the error for a value that exceeds maxSize.
type tooLargeError struct{}

func (tooLargeError) Error() string { return "engine: update is larger than MaxUpdate" }

// Is matches gossip.ErrTooLarge, which this package cannot import, by its marker method.
func (tooLargeError) Is(target error) bool {
	_, ok := target.(interface{ UpdateTooLarge() })
	return ok
}

// limitWriter collects the encoding of a value, and fails once it is too large or nested too deeply
// to be read back. That also stops the encoding of a cyclic value.
type limitWriter struct {
	b     []byte
	begin int   // offset in b of the value
	pos   int   // offset of the first header whose depth has not been checked
	open  []int // number of values remaining in each array or map that encloses pos
}

// Write implements io.Writer.
func (w *limitWriter) Write(p []byte) (int, error) {
	w.b = append(w.b, p...)
	return len(p), w.check()
}

// WriteByte implements io.ByteWriter.
func (w *limitWriter) WriteByte(c byte) error {
	w.b = append(w.b, c)
	return w.check()
}

func (w *limitWriter) check() error {
	if len(w.b)-w.begin <= depthCheckInterval { // inlined fast path
		return nil
	}
	return w.checkLimits()
}

func (w *limitWriter) checkLimits() error {
	switch {
	case len(w.b)-w.begin > maxSize:
		return fmt.Errorf("%w: more than %d bytes of msgpack", tooLargeError{}, maxSize)
	case len(w.b)-w.pos > depthCheckInterval:
		return w.checkDepth()
	}
	return nil
}

// field returns the name of the top-level field that is being written, followed by a colon, or ""
// if the value is not a struct or map.
func (w *limitWriter) field() string {
	h, _ := parseHeader(w.b[w.begin:])
	if !h.isMap {
		return ""
	}
	s := scanner{b: w.b}
	for key := w.begin + h.size; ; {
		pos, ok := s.value(key, len(w.b), 0, nil)
		if !ok {
			return ""
		}
		name := stringValue(w.b[key:pos])
		if key, ok = s.value(pos, len(w.b), 0, nil); !ok {
			return name + ": "
		}
	}
}

// finish checks the depth of the remaining bytes.
func (w *limitWriter) finish() error {
	if len(w.b)-w.begin <= maxDepth { // too short to nest that deeply
		return nil
	}
	return w.checkDepth()
}

// checkDepth checks the nesting depth of the bytes written since the last check.
func (w *limitWriter) checkDepth() error {
	for w.pos < len(w.b) {
		for len(w.open) > 0 && w.open[len(w.open)-1] == 0 {
			w.open = w.open[:len(w.open)-1]
		}
		if len(w.open) > maxDepth {
			return fmt.Errorf("%s%w", w.field(), errDeep)
		}
		if w.skipScalars() {
			continue
		}

		h, ok := parseHeader(w.b[w.pos:])
		if !ok {
			break // the header is incomplete
		}
		w.pos += h.size + h.data
		if n := len(w.open); n > 0 {
			w.open[n-1]--
		}
		if h.values > 0 {
			w.open = append(w.open, h.values)
		}
	}
	return nil
}

// skipScalars is the fast path of checkDepth. It skips the next values of the innermost array or
// map for as long as they have a fixed size, and reports whether there were any.
func (w *limitWriter) skipScalars() bool {
	if len(w.open) == 0 {
		return false
	}

	start := w.pos
	left := &w.open[len(w.open)-1]
	for *left > 0 && w.pos < len(w.b) && fixedSizes[w.b[w.pos]] > 0 {
		w.pos += int(fixedSizes[w.b[w.pos]])
		*left--
	}
	return w.pos > start
}
