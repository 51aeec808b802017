package blob

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"sync"
	"sync/atomic"
)

// The calls of Get and Pin for one blob share a transfer. The first caller that needs a chunk
// starts a load, and the others join it. The fetch runs in its own goroutine, on a stream that
// belongs to no caller, so it continues for as long as any of them waits.
//
// A load may retry forever, so a fill, on which a handoff may depend, never waits for one. Instead,
// a load waits for a fill that is about to store its chunk; see file.awaitFill.
//
// A reader that falls behind reads from the disk. The chunk at which a fill overtakes a reader is
// fetched twice. Readers in different parts of a blob use separate streams, and a holder sends
// ahead on each until the connection's buffers are full.

// transfers holds the transfer of each blob that has callers.
type transfers struct {
	life        *lifetime
	copier      copier
	newDownload func(Ref) *download

	// mu also guards all transfers, shares, loads, and lanes. It is never held during I/O.
	mu    sync.Mutex
	byRef map[Ref]*transfer
}

// A transfer is the state that the callers for one blob have in common.
type transfer struct {
	ref    Ref
	shares int
	loads  map[loadKey]*load // those that a caller can join
	lanes  []*lane
	spare  [][]byte // unused buffers, at most one for each share

	isShared atomic.Bool // it has had more than one caller
}

// A loadKey identifies a load. The users of a load keep its file open.
type loadKey struct {
	file  *file // nil for the hash list, and if the disk cannot hold a copy
	chunk int   // or listChunk
}

// listChunk stands for the hash list in a loadKey.
const listChunk = -1

// A load brings one verified chunk or the hash list into memory, and keeps it while it has users.
type load struct {
	key   loadKey
	users int
	lane  *lane // nil unless the load has had to fetch
	done  chan struct{}

	// The users read these fields without a lock, once done is closed.
	data    []byte
	err     error
	created *file // the copy that a load of the hash list keeps open
}

func (l *load) isDone() bool {
	select {
	case <-l.done:
		return true
	default:
		return false
	}
}

// isOutdated reports whether the copy has gained the chunk that l is still fetching, or has lost
// the chunk that l holds.
func (l *load) isOutdated(isStored bool) bool {
	if l.isDone() {
		return l.key.file != nil && !isStored
	}
	return l.lane != nil && isStored
}

// A share is one caller's part in a transfer. It is not safe for concurrent use. Except for close,
// its methods must be called during an operation; see lifetime.enter.
type share struct {
	all      *transfers
	transfer *transfer
	ctx      context.Context
	stop     func() bool

	file *file  // nil before open, or if the disk cannot hold a copy
	list []byte // the hash list, if there is no file
	load *load  // the latest one
	lane *lane  // of the latest load that had one
}

// join returns a share whose waits end with ctx. The caller must close it.
func (all *transfers) join(ctx context.Context, ref Ref) *share {
	s := &share{all: all, ctx: ctx}
	s.stop = context.AfterFunc(ctx, func() {
		all.mu.Lock()
		defer all.mu.Unlock()
		s.setLane(nil)
	})

	all.mu.Lock()
	defer all.mu.Unlock()
	if all.byRef[ref] == nil {
		all.byRef[ref] = &transfer{ref: ref, loads: map[loadKey]*load{}}
	}
	s.transfer = all.byRef[ref]
	s.transfer.shares++
	if s.transfer.shares > 1 {
		s.transfer.isShared.Store(true)
	}
	return s
}

// copierFor returns a copier that tells the users of a load when it has to make room.
func (all *transfers) copierFor(from *lane) copier {
	evict := func(ctx context.Context) bool {
		from.download.diagnosis.setMakingRoom(true)
		return all.copier.evict(ctx)
	}
	return copier{dir: all.copier.dir, evict: evict}
}

func (s *share) close() {
	s.stop()
	s.leaveLoad() // first, because the load may be writing to the file
	if s.file != nil {
		s.all.copier.dir.release(s.file)
	}

	s.all.mu.Lock()
	defer s.all.mu.Unlock()
	s.setLane(nil)
	t := s.transfer
	t.shares--
	t.spare = slices.Delete(t.spare, min(t.shares, len(t.spare)), len(t.spare))
	if t.shares == 0 {
		delete(s.all.byRef, t.ref)
	}
}

// open opens the copy, which it creates if necessary. It returns an accessError if it cannot.
func (s *share) open() (err error) {
	ref := s.transfer.ref
	s.file, err = s.all.copier.open(s.ctx, ref, noSource{})
	if !errors.Is(err, errMissing) {
		return err
	}

	if err := s.fetchList(); err != nil {
		return err
	}
	s.file, err = s.all.copier.open(s.ctx, ref, listSource(s.list))
	if err == nil {
		s.leaveLoad()
	}
	return err
}

// fetchList sets s.list. Its load also tries to create the copy, because each caller would
// otherwise delete other copies to make the same room.
func (s *share) fetchList() (err error) {
	if s.list != nil {
		return nil
	}

	if l, isNew := s.joinLoad(loadKey{chunk: listChunk}); isNew {
		s.startFetch(func(ctx context.Context, from *lane) (err error) {
			if l.data, err = from.hashList(ctx); err != nil {
				return err
			}
			l.created, err = s.all.copierFor(from).open(ctx, from.download.ref, listSource(l.data))
			if isFailedAccess(err) {
				return nil
			}
			return err
		})
	}
	s.list, err = s.await()
	return err
}

// chunk returns chunk i, which is valid until the next call and must not be modified. If the copy
// lacks the chunk, it is fetched and stored. After an accessError, the result is valid anyway.
func (s *share) chunk(i int) ([]byte, error) {
	if l, isNew := s.joinLoad(loadKey{s.file, i}); isNew {
		s.startChunk(l)
	}
	return s.await()
}

// complete verifies the open copy on the disk, and fetches the chunks that it lacks.
func (s *share) complete() error {
	defer s.leaveLoad()
	return s.all.copier.complete(s.ctx, s.file, func(i int, buf []byte) error {
		if s.file.readChunk(i, buf) {
			return nil
		}
		_, err := s.chunk(i)
		return err
	})
}

// startChunk completes a new load from the disk, or else starts its fetch.
func (s *share) startChunk(l *load) {
	ref, i := s.transfer.ref, l.key.chunk
	if l.data == nil {
		l.data = make([]byte, ref.chunkLen(0))
	}
	l.data = l.data[:ref.chunkLen(i)]

	defer func() { // even if the program's logger panics, because other callers may be waiting
		if !l.isDone() {
			s.startFetch(func(ctx context.Context, from *lane) error {
				return s.fetchChunk(ctx, from, i, l.data)
			})
		}
	}()
	if s.file != nil && s.file.readChunk(i, l.data) {
		s.finish(l, s.file.finish())
	}
}

// fetchChunk does the work of a load. It may outlast s.
func (s *share) fetchChunk(ctx context.Context, from *lane, i int, buf []byte) error {
	if i == from.download.ref.chunks()-1 {
		defer from.download.close()
	}
	if s.file == nil {
		return from.readChunk(ctx, s.list, i, buf)
	}

	if s.file.fillNear(i) != nil {
		from.download.close() // its holder would keep sending the chunks that the fill fetches
		s.file.awaitFill(ctx, i)
	}
	return s.all.copierFor(from).loadChunk(ctx, s.file, from, i, buf)
}

// joinLoad replaces s.load. If the load is new, the caller must call finish or startFetch.
func (s *share) joinLoad(key loadKey) (_ *load, isNew bool) {
	s.leaveLoad()
	isStored := key.file != nil && key.file.state(key.chunk) == verified

	s.all.mu.Lock()
	defer s.all.mu.Unlock()
	t := s.transfer
	l := t.loads[key]
	isNew = l == nil || l.isOutdated(isStored)
	if isNew {
		l = t.newLoad(key)
	} else if l.lane != nil && !l.isDone() {
		l.lane.download.hurry() // this caller's deadline may be shorter than the backoff
	}
	l.users++
	s.load = l
	return l, isNew
}

// startFetch completes s.load in the background.
func (s *share) startFetch(fetch func(context.Context, *lane) error) {
	l := s.load
	s.all.mu.Lock()
	defer s.all.mu.Unlock()
	l.lane = s.chooseLane(l.key.chunk)
	l.lane.isBusy = true
	l.lane.users++
	s.setLane(l.lane)
	s.all.life.running.Go(func() { s.finish(l, fetch(l.lane.ctx, l.lane)) })
}

// finish publishes the result of a load.
func (s *share) finish(l *load, err error) {
	s.all.mu.Lock()
	defer s.all.mu.Unlock()
	if l.lane != nil {
		l.lane.isBusy = false
		l.lane.download.diagnosis.setMakingRoom(false)
	}
	if err != nil {
		s.transfer.forget(l)
	}
	l.err = err
	close(l.done)
}

// await returns the result of s.load.
func (s *share) await() ([]byte, error) {
	l := s.load
	select {
	case <-l.done:
	case <-s.ctx.Done():
	}

	s.all.mu.Lock()
	used := l.lane
	if used != nil && s.ctx.Err() == nil {
		s.setLane(used)
	}
	s.all.mu.Unlock()
	if l.isDone() {
		return l.data, l.err
	}

	defer s.leaveLoad()
	if used == nil {
		return nil, context.Cause(s.ctx)
	}
	return nil, used.download.diagnosis.explain(context.Cause(s.ctx))
}

// leaveLoad gives up s.load. The last user ends the load, and frees its resources.
func (s *share) leaveLoad() {
	t, l := s.transfer, s.load
	if l == nil {
		return
	}
	s.load = nil

	s.all.mu.Lock()
	l.users--
	if l.users > 0 {
		s.all.mu.Unlock()
		return
	}
	t.forget(l)
	if !l.isDone() {
		l.lane.cancel()
	}
	s.all.mu.Unlock()

	<-l.done
	if l.created != nil {
		s.all.copier.dir.release(l.created)
	}

	s.all.mu.Lock()
	defer s.all.mu.Unlock()
	t.releaseLane(l.lane)
	if l.key.chunk != listChunk {
		t.spare = append(t.spare, l.data)
	}
}

// chooseLane returns an idle lane for chunk i. It diverts no stream that another caller may
// continue. The caller holds the lock.
func (s *share) chooseLane(i int) *lane {
	t := s.transfer
	holder := ""
	for _, n := range t.lanes {
		holder = cmp.Or(n.sender(), holder)
		if n.isIdle() && n.download.stream != nil && n.download.next == i {
			return n
		}
	}
	if own := s.lane; own != nil && own.isIdle() {
		if own.users == 1 || own.download.stream == nil {
			return own
		}
	}

	n := newLane(s.all.life.ctx, s.all.newDownload(t.ref), t.isShared.Load)
	n.download.patient = true
	n.download.holder = holder
	t.lanes = append(t.lanes, n)
	return n
}

// setLane replaces s.lane with n, which may be nil. The caller holds the lock.
func (s *share) setLane(n *lane) {
	if n != nil {
		n.users++
	}
	if s.lane != nil {
		s.transfer.releaseLane(s.lane)
	}
	s.lane = n
}

// releaseLane removes a user from n, which may be nil. The caller holds the lock.
func (t *transfer) releaseLane(n *lane) {
	if n == nil {
		return
	}
	n.users--
	if n.users == 0 {
		n.cancel() // closes its stream
		t.lanes = slices.DeleteFunc(t.lanes, func(other *lane) bool { return other == n })
	}
}

// newLoad adds a load, with a spare buffer if there is one. The caller holds the lock.
func (t *transfer) newLoad(key loadKey) *load {
	l := &load{key: key, done: make(chan struct{})}
	if last := len(t.spare) - 1; last >= 0 && key.chunk != listChunk {
		l.data = t.spare[last]
		t.spare = slices.Delete(t.spare, last, last+1)
	}
	t.loads[key] = l
	return l
}

// forget stops further callers from joining a load. The caller holds the lock.
func (t *transfer) forget(l *load) {
	if t.loads[l.key] == l {
		delete(t.loads, l.key)
	}
}
