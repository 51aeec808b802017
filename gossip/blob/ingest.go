package blob

import (
	"context"
	"crypto/rand"
	"crypto/sha256"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
)

// An upload is the temporary file of a Put. It has the same format as a copy.
type upload struct {
	copier   copier
	name     string
	disk     diskFile
	reserved int64 // the part of the quota that it holds, which is also its length
	list     []byte
}

// ingest stores the content of r as a complete copy. The caller must release it.
func (c copier) ingest(ctx context.Context, r io.Reader) (_ *file, err error) {
	u := &upload{copier: c, name: filepath.Join(c.dir.path, rand.Text()+putSuffix)}
	defer u.discard()
	ref, err := u.receive(ctx, r)
	if err != nil {
		return nil, err
	}
	f, moved, err := c.dir.adopt(ref, u.name)
	if moved {
		u.reserved = 0
	}
	if err != nil {
		return nil, err
	}
	if f.hashList() == nil {
		err = f.writeList(u.list)
	}
	if err == nil && moved {
		f.trust()
		err = f.finish()
	} else if err == nil { // the existing copy may be partial or damaged, and the upload fills its gaps
		err = c.fill(ctx, f, u)
	}
	if err != nil {
		c.dir.release(f)
		return nil, err
	}
	return f, nil
}

// receive writes the content of r and its hash list, and syncs and closes the file.
func (u *upload) receive(ctx context.Context, r io.Reader) (_ Ref, err error) {
	if err := u.copier.withRoom(ctx, func() (err error) {
		u.disk, err = u.copier.dir.openFile(u.name)
		return diskError(err)
	}); err != nil {
		return Ref{}, err
	}
	defer func() { err = errors.Join(err, diskError(u.disk.Close())) }()
	buf := make([]byte, chunkSize)
	for n := chunkSize; n == chunkSize; {
		if n, err = readUpTo(ctx, r, buf); err != nil {
			return Ref{}, err
		}
		if u.reserved+int64(n) > MaxSize {
			return Ref{}, errors.New("the content is larger than 1 TiB")
		}
		if n > 0 {
			hash := sha256.Sum256(buf[:n])
			u.list = append(u.list, hash[:]...)
			if err := u.append(ctx, buf[:n]); err != nil {
				return Ref{}, err
			}
		}
	}
	ref := refOf(u.list, u.reserved)
	if err := u.append(ctx, u.list); err != nil {
		return Ref{}, err
	}
	return ref, diskError(u.disk.Sync())
}

// readUpTo fills buf, unless r ends first. Unlike io.ReadFull, it tells the end of r apart from a reader that
// returns io.ErrUnexpectedEOF, as a truncated download does.
func readUpTo(ctx context.Context, r io.Reader, buf []byte) (n int, err error) {
	for n < len(buf) {
		if ctx.Err() != nil {
			return 0, context.Cause(ctx)
		}
		m, err := r.Read(buf[n:])
		n += m
		if err == io.EOF {
			break
		} else if err != nil {
			return 0, fmt.Errorf("reading the content: %w", err)
		}
	}
	return n, nil
}

func (u *upload) append(ctx context.Context, data []byte) error {
	c := u.copier
	offset := u.reserved
	n := int64(len(data))
	if err := c.checkSize(offset + n); err != nil {
		return err
	}
	if err := c.withRoom(ctx, func() error { return c.dir.reserve(n) }); err != nil {
		return err
	}
	u.reserved += n
	return c.withRoom(ctx, func() error {
		_, err := u.disk.WriteAt(data, offset)
		return diskError(err)
	})
}

// discard removes the file, unless it has become a copy.
func (u *upload) discard() {
	_ = os.Remove(u.name) // if this fails, the next Open removes the file
	u.copier.dir.unreserve(u.reserved)
}

func (u *upload) hashList(context.Context) ([]byte, error) { return u.list, nil }

func (u *upload) readChunk(_ context.Context, list []byte, i int, buf []byte) error {
	f, err := os.Open(u.name)
	if err != nil {
		return err
	}
	defer f.Close()
	if _, err := f.ReadAt(buf, offsetOf(i)); err != nil || matches(list, i, buf) {
		return err
	}
	return fmt.Errorf("chunk %d was damaged on the disk", i)
}
