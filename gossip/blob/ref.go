package blob

import (
	"crypto/sha256"
	"encoding/binary"
	"encoding/hex"
	"fmt"
	"strconv"
	"strings"
)

// MaxSize is the size of the largest blob in bytes.
const MaxSize int64 = 1 << 40

const chunkSize = 1 << 20

// A Ref identifies a blob by its content. It is comparable, and can be part of any replicated value.
type Ref struct {
	// Hash is the SHA-256 hash of the concatenation of the blob's hash list and Size, in 8 big-endian bytes.
	// The hash list consists of the SHA-256 hashes of the 1 MiB chunks. Hash therefore differs from the
	// output of sha256sum.
	Hash [sha256.Size]byte

	// Size is the length of the content in bytes.
	Size int64
}

// refOf returns the reference to the blob that has the given hash list and size.
func refOf(list []byte, size int64) Ref {
	h := sha256.New()
	h.Write(list)
	h.Write(binary.BigEndian.AppendUint64(nil, uint64(size)))
	return Ref{Hash: [sha256.Size]byte(h.Sum(nil)), Size: size}
}

// ParseRef parses the result of [Ref.String].
func ParseRef(text string) (Ref, error) {
	digits, size, _ := strings.Cut(text, "-")
	hash, err := hex.DecodeString(digits)
	n, sizeErr := strconv.ParseInt(size, 10, 64)
	if err != nil || sizeErr != nil || len(hash) != sha256.Size || n < 0 || n > MaxSize {
		return Ref{}, fmt.Errorf("blob: invalid reference %.100q: want 64 hex digits, a hyphen, and a size of up to 1 TiB", text)
	}
	return Ref{Hash: [sha256.Size]byte(hash), Size: n}, nil
}

// String returns the hash in hexadecimal, a hyphen, and the size in decimal.
func (r Ref) String() string { return fmt.Sprintf("%x-%d", r.Hash, r.Size) }

// MarshalText returns the same text as [Ref.String].
func (r Ref) MarshalText() ([]byte, error) { return []byte(r.String()), nil }

// UnmarshalText is like [ParseRef].
func (r *Ref) UnmarshalText(text []byte) (err error) {
	*r, err = ParseRef(string(text))
	return err
}

// check rejects a reference that no blob can have.
func (r Ref) check() error {
	if r.Size < 0 || r.Size > MaxSize || r.Hash == (Ref{}).Hash {
		return fmt.Errorf("invalid reference %v", r)
	}
	return nil
}

// chunks returns the number of chunks.
func (r Ref) chunks() int { return int((r.Size + chunkSize - 1) / chunkSize) }

// chunkLen returns the length of chunk i. Only the last one can be short.
func (r Ref) chunkLen(i int) int { return int(min(chunkSize, r.Size-offsetOf(i))) }

func offsetOf(chunk int) int64 { return int64(chunk) * chunkSize }

// listLen returns the length of the hash list in bytes.
func (r Ref) listLen() int { return r.chunks() * sha256.Size }

// fileLen returns the length of the blob's file, which holds the content and then the hash list.
func (r Ref) fileLen() int64 { return r.Size + int64(r.listLen()) }

// matches reports whether data is chunk i of the blob with the given hash list.
func matches(list []byte, i int, data []byte) bool {
	return sha256.Sum256(data) == [sha256.Size]byte(list[i*sha256.Size:])
}
