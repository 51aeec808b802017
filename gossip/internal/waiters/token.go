package waiters

import (
	"crypto/sha256"
	"encoding/base64"
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"

	"github.com/insecure-scuttlebutt/scuttlebutt/clock"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/engine"
)

// A token is a one-character version, followed by these fields in unpadded URL-safe base64:
//
//	4 bytes   hash of the cluster name
//	8 bytes   hash of the cluster name and the node name
//	variable  epoch and version, as uvarints, for each of up to three incarnations
//	4 bytes   CRC-32 of the fields above
const (
	tokenVersion = "1"
	maxTokenLen  = 256
)

// ErrToken is exported and documented by package gossip.
var ErrToken = errors.New("gossip: invalid token")

// Token returns a token that covers all local writes so far.
func (s *Set) Token() string {
	reader := s.core.Mu.RLock()
	name, written := s.core.Engine.Self().Node, s.core.Engine.Written()
	s.core.Mu.RUnlock(reader)
	return encodeToken(s.cluster, name, written)
}

func encodeToken(cluster, name string, written []engine.DigestEntry) string {
	b := make([]byte, 0, 64)
	b = append(b, clusterHash(cluster)...)
	b = append(b, nodeHash(cluster, name)...)
	for _, d := range written {
		b = binary.AppendUvarint(b, d.Replica.Epoch)
		b = binary.AppendUvarint(b, uint64(d.Version))
	}
	b = binary.BigEndian.AppendUint32(b, crc32.ChecksumIEEE(b))
	return tokenVersion + base64.RawURLEncoding.EncodeToString(b)
}

func clusterHash(cluster string) []byte {
	sum := sha256.Sum256([]byte(cluster))
	return sum[:4]
}

func nodeHash(cluster, name string) []byte {
	sum := sha256.Sum256(append(append([]byte(cluster), 0), name...))
	return sum[:8]
}

// A tokenEntry is the last version that one incarnation of a node had written.
type tokenEntry struct {
	nodeHash string
	epoch    uint64
	version  clock.Version
}

// decodeToken returns one entry for each incarnation in a token of the named cluster.
func decodeToken(cluster, token string) ([]tokenEntry, error) {
	bad := func(why string) ([]tokenEntry, error) { return nil, fmt.Errorf("%w: %s", ErrToken, why) }
	switch {
	case token == "":
		return bad("it is empty")
	case len(token) > maxTokenLen:
		return bad("it is too long")
	}
	b, err := base64.RawURLEncoding.Strict().DecodeString(token[1:])
	end := len(b) - 4
	switch {
	case token[:1] != tokenVersion && token[0] >= '0' && token[0] <= '9':
		return bad("it was created by a newer release")
	case token[:1] != tokenVersion, err != nil, end < 12, binary.BigEndian.Uint32(b[end:]) != crc32.ChecksumIEEE(b[:end]):
		return bad("it is damaged or is not a token")
	case string(b[:4]) != string(clusterHash(cluster)):
		return bad("it belongs to another cluster")
	}
	node, rest := string(b[4:12]), b[12:end]
	var all []tokenEntry
	for len(rest) > 0 {
		epoch, n := binary.Uvarint(rest)
		if n <= 0 {
			return bad("it is damaged or is not a token")
		}
		version, m := binary.Uvarint(rest[n:])
		if m <= 0 {
			return bad("it is damaged or is not a token")
		}
		all, rest = append(all, tokenEntry{node, epoch, clock.Version(version)}), rest[n+m:]
	}
	return all, nil
}
