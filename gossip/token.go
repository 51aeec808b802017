package gossip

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

// A token is its version, a character, and then in URL-safe base64 without padding:
//
//	4 bytes  of the hash of the cluster's id
//	8 bytes  of the hash of the cluster's id and the node's name
//	…        for each of up to three lives of the node: epoch, version; both uvarint
//	4 bytes  CRC-32 of all that
const (
	tokenVersion = "1"
	tokenMost    = 256 // characters; longer texts are refused
)

// Errors returned by [Await].
var (
	// ErrToken means that a token is malformed or belongs to another cluster.
	ErrToken = errors.New("gossip: bad token")

	// ErrLost means that a write covered by a token will never arrive. Either its node was retired
	// before any other node had the write, or the node became a new incarnation and issued the
	// write again.
	ErrLost = errors.New("gossip: the write is lost, or was written again")
)

// Token returns an opaque string that covers everything node has written so far. Pass it to [Await]
// on another node to read those writes there.
//
// A token is typically about 40 characters long, and at most 110. It contains only letters, digits,
// "-", and "_", so it fits in a cookie or an HTTP header. It reveals neither the node's name nor
// any data.
func Token(node *Node) string {
	reader := node.mu.RLock()
	written := node.engine.Written()
	node.mu.RUnlock(reader)
	return encodeToken(node.cfg.Cluster, node.cfg.Name, written)
}

func encodeToken(cluster, name string, written []engine.DigestEntry) string {
	b := make([]byte, 0, 64)
	b = append(b, hashOfCluster(cluster)...)
	b = append(b, hashOfNode(cluster, name)...)
	for _, d := range written {
		b = binary.AppendUvarint(b, d.Replica.Epoch)
		b = binary.AppendUvarint(b, uint64(d.Version))
	}
	b = binary.BigEndian.AppendUint32(b, crc32.ChecksumIEEE(b))
	return tokenVersion + base64.RawURLEncoding.EncodeToString(b)
}

func hashOfCluster(cluster string) []byte {
	sum := sha256.Sum256([]byte(cluster))
	return sum[:4]
}

func hashOfNode(cluster, name string) []byte {
	sum := sha256.Sum256(append(append([]byte(cluster), 0), name...))
	return sum[:8]
}

// written is how far one life of a node has written, according to a token.
type written struct {
	node  string // hash of the node's name
	epoch uint64
	upTo  clock.Version
}

// decodeToken returns what a token of a cluster stands for, one entry for each life of its node.
func decodeToken(cluster, token string) ([]written, error) {
	bad := func(why string) ([]written, error) { return nil, fmt.Errorf("%w: %s", ErrToken, why) }
	switch {
	case token == "":
		return bad("it is empty")
	case len(token) > tokenMost:
		return bad("it is too long")
	}
	b, err := base64.RawURLEncoding.Strict().DecodeString(token[1:])
	end := len(b) - 4
	switch {
	case token[:1] != tokenVersion && token[0] >= '0' && token[0] <= '9':
		return bad("it was created by a newer release")
	case token[:1] != tokenVersion, err != nil, end < 12, binary.BigEndian.Uint32(b[end:]) != crc32.ChecksumIEEE(b[:end]):
		return bad("it is damaged or is not a token")
	case string(b[:4]) != string(hashOfCluster(cluster)):
		return bad("it belongs to another cluster")
	}
	node, rest := string(b[4:12]), b[12:end]
	var all []written
	for len(rest) > 0 {
		epoch, n := binary.Uvarint(rest)
		if n <= 0 {
			return bad("it is damaged or is not a token")
		}
		version, m := binary.Uvarint(rest[n:])
		if m <= 0 {
			return bad("it is damaged or is not a token")
		}
		all, rest = append(all, written{node, epoch, clock.Version(version)}), rest[n+m:]
	}
	return all, nil
}
