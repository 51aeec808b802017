package meta

import (
	"bytes"
	"testing"
	"time"
)

// Each release publishes a prefix of the current metadata.
func TestPrefixes(t *testing.T) {
	incarnation, key := NewIncarnation(time.Now()), bytes.Repeat([]byte{7}, PacketKeySize)
	full := append(Encode(incarnation, 4), key...)
	for _, tt := range []struct {
		size             int
		incarnation, key []byte
		format           uint8
	}{{0, nil, nil, 0}, {16, nil, nil, 0}, {17, incarnation, nil, 0}, {18, incarnation, nil, 4}, {49, incarnation, nil, 4}, {50, incarnation, key, 4}} {
		b := full[:tt.size]
		if !bytes.Equal(Incarnation(b), tt.incarnation) || !bytes.Equal(PacketKey(b), tt.key) || Format(b) != tt.format {
			t.Errorf("%d bytes: got %v, %v, %d; want %v, %v, %d", tt.size, Incarnation(b), PacketKey(b), Format(b), tt.incarnation, tt.key, tt.format)
		}
	}
}
