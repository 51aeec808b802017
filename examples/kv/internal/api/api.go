// Package api defines the limits, names, and JSON types that the kv daemon shares with its clients.
package api

import (
	"bytes"
	"encoding/json"
	"errors"
	"net/http"
	"strconv"
	"time"
	"unicode/utf8"
)

// Limits on requests.
const (
	MaxKey        = 1 << 10          // bytes, after percent-decoding
	MaxValue      = 512 << 10        // bytes
	WriteTimeout  = 10 * time.Second // for a write to pass flow control and be confirmed
	MaxPage       = 10_000           // keys per page of a listing
	MaxPageBytes  = 4 << 20          // of a page with PageBytesHeader; the last entry may exceed it
	MaxBatch      = 1000             // keys in a request to import
	MaxBatchBytes = 4 << 20          // of the body of that request
	MaxPartial    = 25_000           // keys in that request, with PartialHeader
	MaxJoin       = 64               // addresses in a request to join
	MinTTL        = time.Millisecond
	MaxTTL        = 10 * 365 * 24 * time.Hour
)

// ExportPageBytes is the default size of a page of an export. The last entry may exceed it.
// Commands recognize a full page by this size or MaxPageBytes, so neither may change.
const ExportPageBytes = 128 << 10

// The default address of the API, for both daemons and commands.
const (
	DefaultPort = "8080"
	DefaultAddr = "127.0.0.1:" + DefaultPort
)

// TokenHeader carries the token of a write in the response to it. A later request with this header
// sees that write on any daemon. It may list several tokens, separated by commas.
const TokenHeader = "X-Write-Token"

// HeartbeatHeader carries the interval between the keep-alive comments of a watch, such as 15s. A
// daemon that does not send it also ignores the skip-unchanged parameter.
const HeartbeatHeader = "X-Heartbeat"

// Headers in the responses to an export and an import.
const (
	CountHeader   = "X-Count"   // number of keys in a page of an export, or of entries that a partial import processed
	ExpiredHeader = "X-Expired" // number of entries that an import skipped because they had expired
)

// Request headers that save round trips. They are not query parameters, because a daemon that lacks
// them must ignore them without a warning.
const (
	// PageBytesHeader asks for a page of about this many bytes, in place of a listing's limit or the
	// default size of an export's page.
	PageBytesHeader = "X-Page-Bytes"

	// PartialHeader lets an import have several batches, of which the daemon may write only the first
	// few. Its value is the duration after which the daemon stops writing and responds.
	PartialHeader = "X-Partial-After"
)

// Written begins the error message for a write that was applied, but is not confirmed or not durable.
const Written = "written, but "

// Space is the name of the gossip space that holds the keys.
const Space = "kv"

// ErrNoSuchKey reports that a key does not exist. Its text is the error message of the 404
// response, which lets a client tell a missing key from a missing route.
var ErrNoSuchKey = errors.New("no such key")

// Change is the data of a set or delete event in a watch. Node and Time are empty if the change
// is due to an expiry or a repair.
type Change struct {
	Key       string `json:"key,omitempty"`
	KeyBase64 []byte `json:"key_base64,omitempty"` // see SplitKey
	Value     []byte `json:"value,omitzero"`       // absent for a delete
	Node      string `json:"node,omitempty"`       // name of the daemon that made the write
	Time      string `json:"time,omitempty"`       // time of the write, in RFC 3339
}

// SplitKey returns the JSON fields "key" and "key_base64" for a key. The second takes the place of
// the first if the key is not valid UTF-8, which a JSON string cannot hold.
func SplitKey(key string) (text string, binary []byte) {
	if utf8.ValidString(key) {
		return key, nil
	}
	return "", []byte(key)
}

// StatusBinaryKey is the status of a listing that would include a key that is not valid UTF-8.
const StatusBinaryKey = http.StatusNotAcceptable

// Joined is the response to a request to join.
type Joined struct {
	Count int `json:"joined"` // nodes that responded; 0 if the only address was the daemon's own
}

// Retired is the response to a request to retire all unreachable nodes.
type Retired struct {
	Names []string `json:"retired"` // sorted, and never null
}

// Error is the body of an error response.
type Error struct {
	Message string `json:"error"`
}

// WriteError responds with an error message in JSON. It sets Content-Length, so that the client has
// the complete response while the server is still draining the request.
func WriteError(w http.ResponseWriter, status int, message string) {
	var body bytes.Buffer
	e := json.NewEncoder(&body)
	e.SetEscapeHTML(false)
	if err := e.Encode(Error{message}); err != nil {
		panic(err) // encoding a string cannot fail
	}
	w.Header().Set("Content-Type", "application/json")
	w.Header().Set("Content-Length", strconv.Itoa(body.Len()))
	w.WriteHeader(status)
	w.Write(body.Bytes())
}
