package blob

import "github.com/insecure-scuttlebutt/scuttlebutt/gossip/internal/testhook"

func init() {
	testhook.BeforeBlobWrites = func(store any, f func()) {
		d := store.(*Store).dir
		d.mu.Lock()
		defer d.mu.Unlock()
		open := d.openFile
		d.openFile = func(name string) (diskFile, error) {
			disk, err := open(name)
			return hookedFile{disk, f}, err
		}
	}
}

type hookedFile struct {
	diskFile
	beforeWrite func()
}

func (f hookedFile) WriteAt(b []byte, offset int64) (int, error) {
	f.beforeWrite()
	return f.diskFile.WriteAt(b, offset)
}
