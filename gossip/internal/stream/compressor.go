package stream

import (
	"encoding/binary"
	"fmt"
	"runtime"
	"sync"

	"github.com/klauspost/compress/zstd"
)

// compressor compresses large messages and decompresses those of peers. All connections of a node
// share it. The zero value only decompresses.
//
// The encoder and the decoder are interfaces because zstd's types have generic fields, which every package
// that uses a transport would compile again.
type compressor struct {
	above   int // messages up to this size are not compressed; 0 disables compression
	encoder interface{ EncodeAll(src, dst []byte) []byte }

	once    sync.Once // creates decoder, which most nodes never need
	decoder interface {
		DecodeAll(src, dst []byte) ([]byte, error)
	}
}

const (
	// compressedFlag in a frame's length marks a compressed message.
	compressedFlag = 1 << 31
	sizeBytes      = 4
	// windowBytes is the zstd window size. In most clusters it exceeds the size of a message.
	windowBytes = 1 << 20
	// maxEncoders limits the number of messages that are compressed at once. Each encoder keeps its own tables.
	maxEncoders = 4
)

func newCompressor(above int) (*compressor, error) {
	c := &compressor{above: above}
	if above == 0 {
		return c, nil
	}
	var err error
	c.encoder, err = zstd.NewWriter(nil, zstd.WithEncoderLevel(zstd.SpeedFastest), zstd.WithWindowSize(windowBytes), zstd.WithEncoderCRC(false),
		zstd.WithEncoderConcurrency(min(runtime.GOMAXPROCS(0), maxEncoders)))
	if err != nil {
		return nil, fmt.Errorf("stream: %w", err)
	}
	return c, nil
}

// enabled reports whether c compresses outgoing messages.
func (c *compressor) enabled() bool { return c != nil && c.above > 0 }

// compress appends the compressed msg to b. It returns false if msg is small or does not shrink.
func (c *compressor) compress(b, msg []byte) ([]byte, bool) {
	if !c.enabled() || len(msg) <= c.above {
		return b, false
	}
	b = binary.BigEndian.AppendUint32(b, uint32(len(msg)))
	b = c.encoder.EncodeAll(msg, b)
	return b, len(b) < len(msg)
}

// expand decompresses the body of a frame into a message of at most limit bytes. Whatever the
// input, it allocates no more than the limit plus one zstd block.
func (c *compressor) expand(body []byte, limit int, s *bufferPool) ([]byte, error) {
	if len(body) < sizeBytes {
		return nil, errMalformed
	}
	size := int64(binary.BigEndian.Uint32(body))
	if size > int64(limit) {
		return nil, errMalformed
	}
	c.once.Do(func() {
		c.decoder, _ = zstd.NewReader(nil, // fails only for invalid options
			zstd.WithDecodeAllCapLimit(true), zstd.WithDecoderMaxMemory(maxMessage), zstd.WithDecoderMaxWindow(maxMessage))
	})
	room := s.get(int(size))
	msg, err := c.decoder.DecodeAll(body[sizeBytes:], room[:0:size])
	if err != nil || int64(len(msg)) != size {
		return nil, errMalformed
	}
	// Return room, because the pool recognizes its buffers by their capacity. The copy costs nothing
	// if the message was decoded in place.
	copy(room, msg)
	return room, nil
}
