package main

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"io"
	"strings"
	"time"

	"filippo.io/age"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/blob"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/sealed"
)

// A secretFile is the sealed value that describes an encrypted blob.
type secretFile struct {
	Ref blob.Ref
	Pin string // the name that pins Ref
	Key string // an age identity that is used for this blob only
}

// A vault stores files that only the holders of the sealed map's keyring can read. Their names and
// sizes are visible to all members.
type vault struct {
	store *blob.Store
	files *sealed.Map[secretFile]
}

// put encrypts r as a stream, so that the plain text never reaches a disk, and stores it on the given
// number of nodes.
func (v vault) put(ctx context.Context, name string, r io.Reader, copies int) error {
	key, err := age.GenerateHybridIdentity()
	if err != nil {
		return err
	}
	encrypted, err := age.EncryptReader(r, key.Recipient())
	if err != nil {
		return err
	}
	// Each version has its own pin, so the previous one stays readable until the new key is stored.
	file := secretFile{Pin: name + "/" + rand.Text(), Key: key.String()}
	if file.Ref, err = v.store.Put(ctx, file.Pin, encrypted, copies); err != nil {
		// A blob with too few copies stays pinned even if ctx has ended, and is useless without its key.
		ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), 10*time.Second)
		defer cancel()
		return errors.Join(err, v.store.Unpin(ctx, file.Pin))
	}
	var previous secretFile
	if err := v.files.Update(ctx, name, func(old secretFile, _ bool) secretFile {
		previous = old
		return file
	}); err != nil || previous.Pin == "" {
		return err
	}
	return v.store.Unpin(ctx, previous.Pin)
}

// get fetches the named file, and writes its plain text to w.
func (v vault) get(ctx context.Context, name string, w io.Writer) error {
	file, ok, err := v.files.Get(name)
	if err != nil {
		return err
	}
	if !ok {
		return fmt.Errorf("no file is named %q", name)
	}
	keys, err := age.ParseIdentities(strings.NewReader(file.Key))
	if err != nil {
		return err
	}
	encrypted, err := v.store.Get(ctx, file.Ref)
	if err != nil {
		return err
	}
	defer func() { _ = encrypted.Close() }()
	plain, err := age.Decrypt(encrypted, keys...)
	if err != nil {
		return err
	}
	_, err = io.Copy(w, plain)
	return err
}
