package store

// tailBuffer is the number of bytes of a tail that are in memory at a time, unless one frame is larger.
const tailBuffer = 256 << 10

// A tail is the end of the last log that Open could read, but that may never have been synced. The next
// log stores it again. A tail can be a whole log, so only its last frames stay in memory.
type tail struct {
	durable int64   // offset at which the tail begins
	keptAt  int64   // offset of the first frame in kept
	end     int64   // offset at which the log ends
	kept    []frame // includes the last frame, unless that is durable
}

// add notes the log's next frame.
func (t *tail) add(f frame) {
	t.durable = max(t.durable, int64(f.mark))
	t.end += f.size()
	t.kept = append(t.kept, f)
	for len(t.kept) > 0 {
		isDurable := t.keptAt < t.durable
		overflows := len(t.kept) > 1 && t.end-t.keptAt > tailBuffer
		if !isDurable && !overflows {
			return
		}
		t.keptAt += t.kept[0].size()
		t.kept[0] = frame{}
		t.kept = t.kept[1:]
	}
}

// copyTail copies the s.uncopied bytes of frames that follow s.prev to a new log. If they are no longer
// readable, only the caller's state has their records, so the store needs a snapshot.
func (s *Store) copyTail(to *logWriter) error {
	if s.uncopied == 0 {
		return nil
	}
	from, err := openLog(s.files, file{kind: logKind, number: s.prev.number})
	if err != nil {
		return s.lose(err)
	}
	defer from.close()
	for from.at < s.prev.end {
		if _, err := from.next(s.prev.end); err != nil {
			return s.lose(err)
		}
	}
	end := s.prev.end + s.uncopied
	var frames []byte
	for from.at < end {
		f, err := from.next(end)
		if err != nil {
			return s.lose(err)
		}
		frames = appendFrame(frames, to.tag(), uint64(to.synced), f.records)
		if len(frames) < tailBuffer && from.at < end {
			continue
		}
		if err := to.writeFrames(frames); err != nil {
			return err
		}
		frames = frames[:0]
	}
	return nil
}
