package cluster

// memberlist rejects a state above maxMemberlistState, so a tuned node sends a large map in parts.
// Its state is then only an offer, the joining node answers with a request, and the parts follow as
// reliable messages. Each of the three starts with a record that has one of these keys, the
// sender's name as its value, and the sender's number of keys as its time.
const (
	offerKey   = "\x00offer"
	requestKey = "\x00request"
	partKey    = "\x00part"
)

// partRecords is the number of records in a part. It leaves room for the larger values of [Variant.Structs].
const partRecords = maxMemberlistState * 4 / 5 / RawSize

// header returns the record that starts an offer, a request, or a part.
func (n *memberlistNode) header(key string) []byte {
	return RawCodec{}.Encode(key, Entry{Value: []byte(n.list.LocalNode().Name), Time: int64(n.Len())})
}

// handleTransfer handles b and returns true if it is an offer, a request, or a part.
func (n *memberlistNode) handleTransfer(b []byte) bool {
	if n.codec != (RawCodec{}) || len(b) <= rawHeaderSize || b[rawHeaderSize] != 0 {
		return false
	}
	switch key, from, records, _ := n.codec.Decode(b); key {
	case offerKey:
		n.mu.Lock()
		n.presize(int(from.Time))
		n.mu.Unlock()
		n.send(string(from.Value), n.header(requestKey))
	case requestKey:
		n.sendParts(string(from.Value))
	case partKey:
		n.MergeRemoteState(records, false)
	default:
		return false
	}
	return true
}

func (n *memberlistNode) sendParts(to string) {
	header := n.header(partKey)
	part := append(make([]byte, 0, len(header)+partRecords*RawSize), header...)
	n.mu.RLock()
	defer n.mu.RUnlock()
	count := 0
	for key, e := range n.table {
		part = RawCodec{}.Append(part, key, e)
		count++
		if count%partRecords == 0 || count == len(n.table) {
			n.send(to, part)
			part = part[:len(header)]
		}
	}
}

func (n *memberlistNode) send(to string, b []byte) {
	for _, m := range n.list.Members() {
		if m.Name == to {
			n.payload.Add(uint64(len(b)))
			_ = n.list.SendReliable(m, b) // after a failure, the fetch does not converge
		}
	}
}
