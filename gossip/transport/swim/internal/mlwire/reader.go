package mlwire

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"slices"
)

// MaxMessage is the maximum size of a stream message with its envelope, in bytes.
const MaxMessage = maxList + 2<<10

const initialBuffer = 512 // bytes

// A Reader buffers one incoming message of a connection. It allocates memory as bytes arrive,
// regardless of the length that the message claims.
type Reader struct {
	From    io.Reader
	Reserve func(n int) error // called before the buffer grows by n bytes

	b   []byte
	pos int // bytes consumed
}

var _ byteReader = (*Reader)(nil)

// Started reports whether any bytes have arrived.
func (r *Reader) Started() bool { return len(r.b) > 0 }

// next returns the next n bytes. They are valid until the next call.
func (r *Reader) next(n int) ([]byte, error) {
	for len(r.b)-r.pos < n {
		if err := r.fill(); err != nil {
			if errors.Is(err, io.EOF) && len(r.b) > r.pos {
				err = io.ErrUnexpectedEOF
			}
			return nil, err
		}
	}
	r.pos += n
	return r.b[r.pos-n : r.pos], nil
}

// fill reads at least one more byte.
func (r *Reader) fill() error {
	if len(r.b) == cap(r.b) {
		room := min(max(initialBuffer, len(r.b)), MaxMessage-len(r.b))
		if room <= 0 {
			return fmt.Errorf("%w: longer than %d bytes", ErrMalformed, MaxMessage)
		}
		if err := r.Reserve(room); err != nil {
			return err
		}
		b := make([]byte, len(r.b), len(r.b)+room)
		copy(b, r.b)
		r.b = b
	}
	n, err := r.From.Read(r.b[len(r.b):cap(r.b)])
	r.b = r.b[:len(r.b)+n]
	if n > 0 {
		return nil
	}
	return err
}

// Read implements io.Reader.
func (r *Reader) Read(b []byte) (int, error) {
	if r.pos == len(r.b) {
		if err := r.fill(); err != nil {
			return 0, err
		}
	}
	n := copy(b, r.b[r.pos:])
	r.pos += n
	return n, nil
}

// ReadByte implements io.ByteReader.
func (r *Reader) ReadByte() (byte, error) {
	b, err := r.next(1)
	if err != nil {
		return 0, err
	}
	return b[0], nil
}

// UnreadByte implements io.ByteScanner.
func (r *Reader) UnreadByte() error {
	r.pos--
	return nil
}

// ReadStream reads, decrypts, and validates the one message that the peer sends on a connection.
// The dialed argument reports whether this node opened the connection. A mark must be for the
// incarnation self. The limit for member lists is derived from maxMembers.
func (e *Envelope) ReadStream(r *Reader, dialed, inTLS bool, self []byte, maxMembers int) ([]byte, error) {
	maxNodes := max(listNodesPerMember*maxMembers, minListNodes)
	types := []byte{typePushPull, typePing}
	if dialed {
		types = []byte{typePushPull, typeAck, typeError}
	} else if err := e.readLabel(r); err != nil {
		return nil, err
	}
	typ, err := r.ReadByte()
	if err == nil && typ == markType && !dialed {
		var id []byte
		id, err = r.next(idBytes)
		if err == nil && !bytes.HasSuffix(self, id) {
			return nil, ErrWrongRecipient
		}
		if err == nil {
			typ, err = r.ReadByte()
		}
	}
	if err != nil {
		return nil, err
	}
	_ = r.UnreadByte()
	isPlain := typ != encryptedType
	if inTLS || (isPlain && e.allowsPlain()) {
		begin := r.pos
		err := checkStream(r, maxNodes, types...)
		return r.b[begin:r.pos], err
	}
	msg, err := e.openStream(r)
	if err != nil {
		return nil, err
	}
	return msg, checkStream(bytes.NewReader(msg), maxNodes, types...)
}

// openStream reads and decrypts a message from a connection.
func (e *Envelope) openStream(r *Reader) ([]byte, error) {
	head, err := r.next(5)
	if err != nil {
		return nil, err
	}
	n := binary.BigEndian.Uint32(head[1:])
	if head[0] != encryptedType || n <= encryptionBytes || n > maxList {
		return nil, ErrKey
	}
	covered := append(bytes.Clone(head), e.cluster...)
	b, err := r.next(int(n))
	if err != nil {
		return nil, err
	}
	return e.decrypt(b, covered, *e.keys.Load())
}

// readLabel reads and checks the label at the start of a connection.
func (e *Envelope) readLabel(r *Reader) error {
	for _, n := range []int{2, len(e.cluster)} { // the length first, because a peer with a shorter name may send no more
		b, err := r.next(n)
		if err != nil {
			return err
		}
		if !bytes.HasSuffix(e.label[:r.pos], b) {
			return streamLabelError(r.b)
		}
	}
	return nil
}

// TLSFirst is the first byte of a TLS connection.
const TLSFirst = 22

// httpStarts holds the first two bytes of each HTTP method, and of the preface of HTTP/2.
var httpStarts = []string{"CO", "DE", "GE", "HE", "OP", "PA", "PO", "PR", "PU", "TR"}

// streamLabelError explains why a connection does not begin with this cluster's label. b holds at
// least its first two bytes.
func streamLabelError(b []byte) error {
	switch {
	case b[0] == labelType:
		return ErrLabel
	case b[0] == TLSFirst:
		return ErrTLS
	case slices.Contains(httpStarts, string(b[:2])):
		return ErrHTTP
	}
	return ErrNoLabel
}
