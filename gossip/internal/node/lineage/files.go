package lineage

import (
	"encoding/binary"
	"errors"
	"hash/crc32"
	"os"
	"path/filepath"

	"github.com/insecure-scuttlebutt/scuttlebutt/clock"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/internal/util/dirs"
)

// A record takes two files. One is an empty file, the seal. The other holds the record and the seal's
// fileID. A copy of the seal has a different fileID, which makes a copied record invalid.
const (
	recordName = "stopped"
	sealName   = "stopped-seal"
)

// A fileID identifies a file. Inode numbers are reused, but programs cannot choose a change time.
type fileID struct {
	Inode   uint64
	Changed int64 // nanoseconds since 1970
}

// sealID returns the identity of the seal in dir.
func sealID(dir string) (fileID, error) {
	info, err := os.Lstat(filepath.Join(dir, sealName))
	if err != nil {
		return fileID{}, err
	}
	return identify(info)
}

// leaveRecord writes r to dir. It does not wait for the disk, because an incomplete record is ignored.
func leaveRecord(dir string, r record) error {
	if err := os.WriteFile(filepath.Join(dir, sealName), nil, 0o600); err != nil {
		return err
	}
	seal, err := sealID(dir)
	if err != nil {
		return errors.Join(err, os.Remove(filepath.Join(dir, sealName)))
	}
	return os.WriteFile(filepath.Join(dir, recordName), encode(r, seal), 0o600)
}

// takeRecord removes the record from dir. It reports whether the record was intact, was not a copy,
// and cannot return after a crash.
func takeRecord(dir string) (r record, ok bool) {
	data, readErr := os.ReadFile(filepath.Join(dir, recordName))
	seal, sealErr := sealID(dir)
	removeSealErr := os.Remove(filepath.Join(dir, sealName))
	removeRecordErr := os.Remove(filepath.Join(dir, recordName))
	if errors.Join(readErr, sealErr, removeSealErr, removeRecordErr) != nil {
		return record{}, false
	}
	if err := dirs.Sync(dir); err != nil {
		return record{}, false
	}
	return decode(data, seal)
}

// header is the fixed part of a record's file. The node's name and a checksum follow it.
type header struct {
	Seal                       fileID
	First, Last, Versions      uint64
	LatestEpoch, LatestVersion uint64
}

func encode(r record, seal fileID) []byte {
	h := header{seal, r.First, r.Last, uint64(r.Versions), r.Latest.Replica.Epoch, uint64(r.Latest.Version)}
	b, _ := binary.Append(nil, binary.LittleEndian, h) // cannot fail for a type of fixed size
	b = append(b, r.Latest.Replica.Node...)
	return binary.LittleEndian.AppendUint32(b, crc32.ChecksumIEEE(b))
}

// decode returns the record in b, if it is intact and was written with the given seal.
func decode(b []byte, seal fileID) (r record, ok bool) {
	end := len(b) - crc32.Size
	if end < 0 || binary.LittleEndian.Uint32(b[end:]) != crc32.ChecksumIEEE(b[:end]) {
		return record{}, false
	}
	var h header
	n, err := binary.Decode(b[:end], binary.LittleEndian, &h)
	if err != nil || h.Seal != seal {
		return record{}, false
	}
	latest := clock.Entry{Replica: clock.Replica{Node: string(b[n:end]), Epoch: h.LatestEpoch}, Version: clock.Version(h.LatestVersion)}
	return record{First: h.First, Last: h.Last, Versions: clock.Version(h.Versions), Latest: latest}, true
}
