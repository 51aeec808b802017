//go:build long || race

package blob_test

import (
	"bytes"
	"context"
	"crypto/sha256"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"testing"
	"testing/iotest"
	"testing/synctest"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/blob"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/internal/tests/fixture"
	"github.com/insecure-scuttlebutt/scuttlebutt/model"
)

func TestPutAndGet(t *testing.T) {
	inCluster(t, func(t *testing.T, c *cluster) {
		all := []*process{c.start("a"), c.start("b"), c.start("c")}
		fixture.StartBare(t, c.net, "without-a-store")
		c.awaitStores()
		for i, size := range []int{1, 0, mib - 1, mib, mib + 1, 2*mib + 100} {
			data := content(byte(i), size)
			ref := all[0].put(fmt.Sprint(size), data, 2)
			if size > 1 {
				owners := slices.DeleteFunc(all[0].node.Owners(string(ref.Hash[:]), 4), func(m gossip.Member) bool { return c.procs[m.Name] == nil })
				c.wantHolders(data, withUploader("a", owners[:2])...)
			}
			for _, p := range all {
				if p.mustRead(ref, data); !p.Has(ref) {
					t.Errorf("%s has read all %d bytes, but has no complete copy", p.name, size)
				}
			}
		}
	})
}

// The hash is computed as the documentation of Ref describes it.
func TestRef(t *testing.T) {
	inCluster(t, func(t *testing.T, c *cluster) {
		a, data := c.start("a"), content(1, mib+5)
		first, second := sha256.Sum256(data[:mib]), sha256.Sum256(data[mib:])
		want := blob.Ref{Hash: sha256.Sum256(binary.BigEndian.AppendUint64(append(first[:], second[:]...), mib+5)), Size: mib + 5}
		if got := a.put("x", data, 1); got != want {
			t.Errorf("got %v, want %v", got, want)
		}
		if got, err := blob.ParseRef(want.String()); got != want || err != nil {
			t.Errorf("ParseRef(%q) = %v, %v", want, got, err)
		}
		var refs model.Map[blob.Ref]
		fixture.Must(t, a.node.Attach("refs", &refs))
		fixture.Must(t, refs.Set(t.Context(), "x", want))
		if got, _ := refs.Get("x"); got != want {
			t.Errorf("a map returns %v, want %v", got, want)
		}
		hash := fmt.Sprintf("%x", want.Hash)
		for _, text := range []string{"", hash, hash + "-", hash + "--1", hash + "-1099511627777", hash[2:] + "-1", "../" + hash + "-1"} {
			if ref, err := blob.ParseRef(text); err == nil {
				t.Errorf("ParseRef(%q) = %v, want an error", text, ref)
			}
		}
	})
}

func TestSeek(t *testing.T) {
	inCluster(t, func(t *testing.T, c *cluster) {
		a, b, data := c.start("a"), c.start("b"), owned(1, 12*mib+7, "a", "b")
		small := owned(2, 1000, "a", "b")
		fixture.Must(t, iotest.TestReader(b.open(a.put("small", small, 1)), small))

		ref := a.put("large", data, 1)
		r := b.open(ref)
		for _, offset := range []int{12*mib - 3, 10, 2*mib + 1, 11} {
			_, err := r.Seek(int64(offset-len(data)), io.SeekEnd)
			fixture.Must(t, err)
			mustContinue(t, r, data[offset:offset+10])
		}
		if s := b.Status(); s.Fetched > 5*mib || b.Has(ref) {
			t.Errorf("after reading four chunks of 13, the status is %+v, and Has = %v", s, b.Has(ref))
		}
		b.mustRead(ref, data)
		c.wantHolders(data, "a", "b")
	})
}

// Whichever holder a reader uses, the other one takes over at the same chunk.
func TestHolderStops(t *testing.T) {
	for _, victim := range []string{"a", "b"} {
		for how, stop := range map[string]func(*cluster){
			"crash":     func(c *cluster) { c.procs[victim].crash() },
			"partition": func(c *cluster) { c.net.Partition([]string{victim}) },
		} {
			t.Run(victim+"-"+how, func(t *testing.T) {
				inCluster(t, func(t *testing.T, c *cluster) {
					a, _, data := c.start("a"), c.start("b"), content(1, 6*mib)
					ref := a.put("x", data, 2)
					reader := c.start("c")
					r := reader.open(ref)
					mustContinue(t, r, data[:2*mib])
					stop(c)
					mustContinue(t, r, data[2*mib:])
					if got := reader.Status().Fetched; got > 7*mib {
						t.Errorf("fetched %d bytes, want at most one chunk twice", got)
					}
				})
			})
		}
	}
}

func TestReaderOutwaitsAnAbsence(t *testing.T) {
	inCluster(t, func(t *testing.T, c *cluster) {
		a, b, data := c.start("a"), c.start("b"), owned(1, 5*mib, "a", "b")
		ref := a.put("x", data, 1)
		r := b.open(ref)
		mustContinue(t, r, data[:mib])
		time.Sleep(2 * time.Minute) // the holder ends the idle call
		mustContinue(t, r, data[mib:2*mib])

		a.crash()
		_, err := b.read(ref)
		wantError(t, "reading without a holder", err, blob.ErrUnavailable, context.DeadlineExceeded)
		restarted := make(chan struct{})
		time.AfterFunc(10*time.Second, func() {
			defer close(restarted)
			c.start("a")
		})
		mustContinue(t, r, data[2*mib:])
		<-restarted
	})
}

func TestGetBeforeLocalPut(t *testing.T) {
	inCluster(t, func(t *testing.T, c *cluster) {
		a, data := c.start("a"), content(1, 100)
		ref := a.put("x", data, 1)
		a.crash()
		b := c.start("b")
		fixture.Must(t, errors.Join(concurrently(
			func() error { return errorOf(b.read(ref)) },
			func() error {
				time.Sleep(time.Second)
				return errorOf(b.Put(t.Context(), "y", bytes.NewReader(data), 1))
			},
		)...))
	})
}

func TestResumeAfterCrash(t *testing.T) {
	inCluster(t, func(t *testing.T, c *cluster) {
		a, b, data := c.start("a"), c.start("b"), owned(1, 6*mib, "a", "b")
		ref := a.put("x", data, 1)
		r := b.open(ref)
		mustContinue(t, r, data[:4*mib])
		b.crash()
		fixture.Must(t, r.Close())
		c.flip("b", ref, 4*mib-1) // a torn write
		leftover := filepath.Join(c.dirs["b"], "AAAAAAAAAAAAAAAAAAAAAAAAAA.put")
		foreign := filepath.Join(c.dirs["b"], "notes.put")
		fixture.Must(t, errors.Join(os.WriteFile(leftover, data[:10], 0o600), os.WriteFile(foreign, nil, 0o600)))

		if b = c.start("b"); b.Has(ref) {
			t.Error("a partial copy counts as a blob")
		}
		b.mustRead(ref, data)
		if got := b.Status().Fetched; got != 3*mib {
			t.Errorf("fetched %d bytes after the restart, want the torn chunk and the two missing ones", got)
		}
		if os.Remove(leftover) == nil || os.Remove(foreign) != nil {
			t.Error("Open should remove the file of an interrupted Put, and no other")
		}
	})
}

// damages lists the ways in which a copy of 3 MiB can be damaged.
var damages = map[string]func(c *cluster, name string, ref blob.Ref){
	"chunk":     func(c *cluster, name string, ref blob.Ref) { c.flip(name, ref, mib+5) },
	"hash list": func(c *cluster, name string, ref blob.Ref) { c.flip(name, ref, 3*mib+40) },
	"truncated": func(c *cluster, name string, ref blob.Ref) {
		fixture.Must(c.t, os.Truncate(c.dataFile(name, ref), mib))
	},
	"removed": func(c *cluster, name string, ref blob.Ref) { fixture.Must(c.t, os.Remove(c.dataFile(name, ref))) },
}

func TestDamagedCopy(t *testing.T) {
	for name, damage := range damages {
		t.Run(name, func(t *testing.T) {
			inCluster(t, func(t *testing.T, c *cluster) {
				a, b, data := c.start("a"), c.start("b"), content(1, 3*mib)
				ref := a.put("x", data, 2)
				synctest.Wait() // until a has closed the file that it sent, which would outlive its name

				damage(c, "a", ref)
				a.mustRead(ref, data) // a local read repairs the copy
				c.wantHolders(data, "a", "b")

				damage(c, "a", ref)
				a.put("x", data, 1) // and so does a Put
				c.wantHolders(data, "a", "b")

				fixture.Must(t, a.Pin(t.Context(), "x", ref, 2))
				b.crash()
				damage(c, "a", ref)
				reader := c.start("c")
				got, err := reader.read(ref)
				wantError(t, "reading from a damaged holder", err, blob.ErrUnavailable)
				if !bytes.HasPrefix(data, got) || a.Has(ref) {
					t.Fatalf("the reader got wrong bytes, or the damaged copy still counts (%v)", a.Has(ref))
				}

				c.start("b")
				time.Sleep(repairTime)
				if got := c.holders(data); len(got) < 2 {
					t.Errorf("after the repair, only %q have the blob", got)
				}
				reader.mustRead(ref, data)
			})
		})
	}
}

// No copy is intact, but each chunk is intact somewhere.
func TestAllCopiesDamaged(t *testing.T) {
	inCluster(t, func(t *testing.T, c *cluster) {
		a, _, data := c.start("a"), c.start("b"), content(1, 4*mib)
		ref := a.put("x", data, 2)
		c.flip("a", ref, 0)
		c.flip("b", ref, mib)
		c.flip("a", ref, 2*mib)
		c.flip("b", ref, 3*mib)
		c.start("c").mustRead(ref, data)
	})
}

func TestConcurrentReaders(t *testing.T) {
	inCluster(t, func(t *testing.T, c *cluster) {
		a, b, data := c.start("a"), c.start("b"), owned(1, 4*mib+1, "a", "b")
		ref := a.put("x", data, 1)
		read := func() error {
			got, err := b.read(ref)
			if err == nil && !bytes.Equal(got, data) {
				return errors.New("wrong content")
			}
			return err
		}
		put := func() error {
			_, err := b.Put(t.Context(), "y", bytes.NewReader(data), 2)
			return err
		}
		fixture.Must(t, errors.Join(concurrently(read, read, put, read, put)...))
		if s := b.Status(); s.Blobs != 1 || s.Bytes != a.Status().Bytes || len(c.files("b")) != 2 {
			t.Errorf("got the status %+v and the files %q, want one copy", s, c.files("b"))
		}
	})
}

func TestCloseInterrupts(t *testing.T) {
	for name, stop := range map[string]func(*process) error{
		"store": func(p *process) error { return p.Close() },
		"node":  func(p *process) error { return p.node.Close() },
	} {
		t.Run(name, func(t *testing.T) {
			inCluster(t, func(t *testing.T, c *cluster) {
				a := c.start("a")
				r := a.open(a.put("x", content(1, 10), 1))
				time.AfterFunc(time.Second, func() { _ = stop(a) })
				_, err := a.Get(t.Context(), blob.Ref{Hash: [32]byte{1}, Size: blob.MaxSize})
				wantError(t, "a waiting Get", err, gossip.ErrClosed)
				_, err = r.Read(make([]byte, 1))
				wantError(t, "Read", err, gossip.ErrClosed)
				_, err = a.Put(t.Context(), "y", bytes.NewReader(nil), 1)
				wantError(t, "Put", err, gossip.ErrClosed)
			})
		})
	}
}

func TestReaderCloseDuringRead(t *testing.T) {
	inCluster(t, func(t *testing.T, c *cluster) {
		a, data := c.start("a"), content(1, 2*mib)
		ref := a.put("x", data, 1)
		local, waiting := a.open(ref), c.start("b").open(ref)
		for _, err := range concurrently(func() error { return errorOf(io.ReadAll(local)) }, local.Close, local.Close) {
			if err != nil {
				wantError(t, "Read", err, fs.ErrClosed)
			}
		}
		a.crash()
		time.AfterFunc(time.Second, func() { _ = waiting.Close() })
		wantError(t, "a waiting Read", errorOf(waiting.Read(data)), fs.ErrClosed)
		wantError(t, "Seek", errorOf(waiting.Seek(0, io.SeekStart)), fs.ErrClosed)
	})
}
