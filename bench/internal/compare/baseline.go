package compare

import (
	"bufio"
	"bytes"
	"errors"
	"fmt"
	"io"
	"net"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/bench/internal/cluster"
	"github.com/insecure-scuttlebutt/scuttlebutt/bench/internal/report"
)

// measure times f, which processes n records and returns their size in bytes.
func measure(n int, f func() (int, error)) (result, error) {
	r := newResult("", "machine", 1, n)
	m := startMeter(nil)
	begin := time.Now()
	size, err := f()
	took := time.Since(begin)
	m.finish(&r)
	r.Seconds = report.Number(took.Seconds())
	r.Rate = report.Number(float64(n) / took.Seconds())
	r.Converged = err == nil
	r.Bytes, r.Payload = report.Number(size), report.Number(size)
	return r, err
}

// chunkSize is the size of the buffer at each end of the connection.
const chunkSize = 128 << 10

// records returns n keys and their values.
func records(n int) ([]string, []cluster.Entry) {
	keys, entries := make([]string, n), make([]cluster.Entry, n)
	for i := range n {
		keys[i], entries[i] = cluster.Key(0, i), cluster.Entry{Value: cluster.Value(i + 1), Time: int64(i)}
	}
	return keys, entries
}

// overTCP runs write and read on the two ends of a loopback TCP connection. The reader gets io.EOF
// after write returns.
func overTCP(write func(io.Writer) error, read func(io.Reader) error) error {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		return err
	}
	defer l.Close()
	sent := make(chan error, 1)
	go func() {
		sent <- func() error {
			c, err := net.Dial("tcp", l.Addr().String())
			if err != nil {
				return errors.Join(err, l.Close()) // unblock Accept
			}
			return errors.Join(write(c), c.Close())
		}()
	}()
	c, err := l.Accept()
	if err == nil {
		err = read(c)
		c.Close()
	}
	return errors.Join(<-sent, err)
}

// measureBaseline measures the baseline of catchup: n records are encoded by hand, sent over TCP,
// and inserted into a map.
func measureBaseline(n int) (result, error) {
	keys, entries := records(n)
	var table map[string]cluster.Entry
	r, err := measure(n, func() (int, error) {
		var codec cluster.RawCodec
		table = make(map[string]cluster.Entry, n)
		err := overTCP(func(w io.Writer) error {
			out := bufio.NewWriterSize(w, chunkSize)
			b := make([]byte, 0, cluster.RawSize)
			for i, k := range keys {
				b = codec.Append(b[:0], k, entries[i])
				if _, err := out.Write(b); err != nil {
					return err
				}
			}
			return out.Flush()
		}, func(r io.Reader) error {
			in := bufio.NewReaderSize(r, chunkSize)
			b := make([]byte, cluster.RawSize)
			for {
				if _, err := io.ReadFull(in, b); errors.Is(err, io.EOF) {
					return nil
				} else if err != nil {
					return err
				}
				key, e, _, err := codec.Decode(b)
				if err != nil {
					return err
				}
				table[key] = cluster.Entry{Value: bytes.Clone(e.Value), Time: e.Time}
			}
		})
		if err == nil && len(table) != n {
			err = fmt.Errorf("received %d of %d records", len(table), n)
		}
		return n * cluster.RawSize, err
	})
	r.Converged = r.Converged && hasRecords(n, func(key string) ([]byte, bool) {
		e, ok := table[key]
		return e.Value, ok
	})
	return r, err
}
