package state

// The methods in this file serve only the tests and benchmarks of package engine.

// CountQueued returns the length of the collection queues, which may include updates that are no
// longer retained.
func (st *State) CountQueued() int {
	return st.collection.queues.tombstones.Len() + st.collection.queues.expired.Len()
}

// ForgetHorizonBase makes the next open hole cost as much as the first one; see
// [State.RaiseHorizonTo].
func (st *State) ForgetHorizonBase() { st.horizon.base = nil }
