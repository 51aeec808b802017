package signing

import (
	"crypto/ed25519"
	"fmt"
	"net/url"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"time"
)

// Keys holds the public keys in a directory. It rereads the directory as needed, so files can be
// added, changed, and removed while the node runs. Create it with [Folder].
type Keys struct {
	dir string

	mu     sync.Mutex
	all    map[string][]ed25519.PublicKey
	read   time.Time
	failed error // why all is older than that; nil: it is not
}

const (
	// suffix ends the names of the files in a folder of keys.
	suffix = ".pub"
	// old is how old keys may be that are used, and missing how old if the right one is not among them.
	old     = 10 * time.Second
	missing = time.Second
)

// Folder reads the public keys in the directory dir. The file amy.pub holds the keys of the node
// amy, in the PEM format that openssl writes:
//
//	openssl genpkey -algorithm ed25519 -out amy.key
//	openssl pkey -in amy.key -pubout -out amy.pub
//
// Only amy should have amy.key; see [LoadKey]. A .pub file may contain several keys, and the node
// may sign with any of them. Node names are escaped as in a URL path, so the file for the node a/b
// is a%2Fb.pub. Files with other extensions are ignored. If a file cannot be read or parsed, the
// error names it.
func Folder(dir string) (*Keys, error) {
	all, err := read(dir)
	if err != nil {
		return nil, err
	}
	return &Keys{dir: dir, all: all, read: time.Now()}, nil
}

// Verify checks that signature is the named node's signature of message. Use it as
// gossip.Config.Verify. It returns [ErrUnknown] if the node has no key file, and [ErrSignature] if
// none of its keys match. It is safe for concurrent use.
//
// An added key takes effect within one second, and a removed key within ten. While any file is
// unreadable, Verify keeps using the keys that it last read, and its errors also name that file.
func (k *Keys) Verify(node string, message, signature []byte) error {
	err := k.verify(node, old, message, signature)
	if err != nil {
		err = k.verify(node, missing, message, signature)
	}
	return err
}

// verify verifies with keys that were read not longer ago than age.
func (k *Keys) verify(node string, age time.Duration, message, signature []byte) error {
	keys, failed := k.of(node, age)
	for _, key := range keys {
		if ed25519.Verify(key, message, signature) {
			return nil
		}
	}
	err := ErrSignature
	if len(keys) == 0 {
		err = fmt.Errorf("%w: add its public key as %s", ErrUnknown, filepath.Join(k.dir, url.PathEscape(node)+suffix))
	}
	if failed != nil {
		return fmt.Errorf("%w; the key directory could not be reloaded: %w", err, failed)
	}
	return err
}

// of returns the keys of a node, read not longer ago than age, and why they could not be read since then.
func (k *Keys) of(node string, age time.Duration) ([]ed25519.PublicKey, error) {
	k.mu.Lock()
	defer k.mu.Unlock()
	if time.Since(k.read) > age {
		all, err := read(k.dir)
		if err == nil {
			k.all = all
		}
		k.read, k.failed = time.Now(), err
	}
	return k.all[node], k.failed
}

func read(dir string) (map[string][]ed25519.PublicKey, error) {
	files, err := os.ReadDir(dir)
	if err != nil {
		return nil, fmt.Errorf("signing: %w", err)
	}
	all := map[string][]ed25519.PublicKey{}
	for _, f := range files {
		escaped, ok := strings.CutSuffix(f.Name(), suffix)
		if !ok {
			continue
		}
		path := filepath.Join(dir, f.Name())
		node, err := url.PathUnescape(escaped)
		if err != nil {
			return nil, fmt.Errorf("signing: %s: %w", path, err)
		}
		b, err := os.ReadFile(path)
		if err != nil {
			return nil, fmt.Errorf("signing: %w", err)
		}
		if all[node], err = publicKeys(b); err != nil {
			return nil, fmt.Errorf("signing: %s: %w", path, err)
		}
	}
	return all, nil
}
