package persist

import "github.com/insecure-scuttlebutt/scuttlebutt/model"

// updateOverhead is the approximate minimum number of bytes that a stored update takes besides its key and value.
const updateOverhead = 8

// A measurement relates the size of a snapshot to its contents. It predicts the size of the next snapshot,
// and is exact if the state has not changed. So a snapshot never causes another one, however much of it
// consists of signatures, contexts, or records of past names.
type measurement struct {
	fixed   int64 // bytes of the parts without updates
	encoded int64 // bytes of the other parts
	weight  int64 // the weight of their updates
}

// weigh returns the weight of updates: the size of their keys and values, plus updateOverhead for each.
func weigh(updates []*model.Update) (weight int64) {
	for _, u := range updates {
		weight += int64(len(u.Key) + len(u.Value) + updateOverhead)
	}
	return weight
}

// add counts a part whose updates have the given weight.
func (m *measurement) add(part []byte, weight int64) {
	if weight == 0 {
		m.fixed += int64(len(part))
		return
	}
	m.encoded += int64(len(part))
	m.weight += weight
}

// predict returns the size of a snapshot whose updates have the given weight.
func (m *measurement) predict(weight int64) int64 {
	if m.weight == 0 {
		return m.fixed + weight
	}
	scale := float64(weight) / float64(m.weight)
	return m.fixed + int64(scale*float64(m.encoded))
}

// estimateSize returns the approximate size of a snapshot of the current state. It reads no updates.
func (s *Store) estimateSize() int64 {
	defer s.core.Mu.RUnlock(s.core.Mu.RLock())
	count, bytes := s.core.Engine.RetainedSize()
	weight := bytes + int64(count)*updateOverhead
	if m := s.measured.Load(); m != nil {
		return m.predict(weight)
	}
	return weight
}
