// Package wire is the form of the engine's messages on the network: msgpack,
// compact, and measured to the byte before it is written.
//
// [Codec] encodes, decodes and measures; it is a [message.Codec] for the message. The
// package is pure: bytes in, messages out, no state from one to the next.
//
// # Primitives
//
// Everything is standard msgpack, readable by any implementation. The writer
// uses the shortest form of a number or length, except where a width is fixed
// so that a size is known before the value is. The reader takes every width.
//
//	uint    unsigned integer
//	u32     unsigned integer in 5 bytes (0xce), whatever its value
//	int     signed integer
//	str     string: node, space and cluster names, at most message.MaxName bytes
//	bin     raw bytes: keys, values; hashes are bin of 16 bytes, big-endian
//	[ … ]   array; "x …" repeats x without an array around each
//
// A name is written once in a message and numbered from 1 in the order in which
// names appear. Both of these are spread over the array that they stand in:
//
//	replica   uint n > 0: the n-th replica of the message; number 1 is the sender
//	          0, str node, int epoch: the next one; epoch less the sender's
//	space     uint n > 0: the n-th space of the message
//	          0, str name: the next one
//
// # Message
//
// A message of any kind is one array of 20 fields, or 21 from version 11 on. An empty field is one byte.
//
//	 0  uint          format version: Version … Newest
//	 1  str           cluster id
//	 2  uint          kind, 1 … 12; from 11 on: version 8 and later
//	 3  str           sender's node
//	 4  uint          sender's epoch
//	 5  int           receiver's epoch less the sender's
//	 6  uint          exchange
//	 7  uint HLC      base of the updates' times; version 7 and later:
//	    [ uint HLC, int own clock, int cluster's time ]   milliseconds less the HLC's
//	 8  uint          MaxUpdate, below 2^32
//	 9  uint          credit, below 2^32
//	10  nil | [ 3 × float64, uint ]   rates: desired, maximum, capacity; finite, not
//	                  negative; pending updates, below 2^32
//	11  nil | digest
//	12  [ (replica, uint version) … ]   exceptions
//	13  uint          flags: 1 same, 2 joining, 4 admits, 8 relays, 16 unsure
//	14  bool          cleaning
//	15  [ (space, bin hash, nil | str) … ]   state hashes; the type of the model, nil:
//	                  there is none
//	16  nil | [ uint sum, (replica, uint head, uint HLC, uint safe, bin view, bin outside,
//	                  bool waits, uint seats) … ]   reports; seats: version 11 and later
//	17  nil | [ uint sum, (str node, uint gone, uint final, [ uint vanished … ], uint before,
//	                  [ uint kept … ], uint proof, bool retracted) … ]   retired nodes; epochs ascend
//	                  strictly; retracted: version 11 and later
//	    nil | [ uint sum, (str node, uint turn, uint failed, uint pinned) … ]   seats: one more
//	                  field, in version 11 and later
//	18  nil | repair  exactly in messages of kind repair
//	    bin           in those of kind ask and answer: a text that this package does not read
//	19  [ batch … ]
//
//	digest  [ bool full, uint part, uint parts, uint base,
//	          [ (replica, uint version) … ],       strictly ascending by replica
//	          [ uint index … ],                    the entries that are held
//	          nil | [ bin sum, bin cells, [ uint unknown … ], bool unread ] ]
//	                                               sketch: version 9 and later
//	repair  [ uint phase 1 … 7, space,             6 and 7: version 11 and later
//	          [ (replica, uint from, uint through, uint floor, bin hash) … ],
//	                                               from: version 6 and later
//	          nil | [ replica, uint from, uint through ],
//	          [ (uint gap, uint content hash) … ], versions left out before each dot
//	          [ run … ] ]                          strictly ascending by replica
//	run     [ replica, uint n > 0, n × update ]    versions above 0
//	batch   [ replica, uint from, u32 through − from, uint floor, bool closed,
//	          uint n, n × update ]                 versions in (from, through]
//
// Batches are last and the fields that are known only when a batch is complete
// have a fixed width; so an [message.Sizer] is exact after every update. The
// header of a list has the width that its longest form would need: one byte
// when the list is empty.
//
// # Updates
//
// An update is 3 to 13 elements of its batch or run, without an array of its
// own. What does not differ from the update before costs nothing: the replica
// is the batch's, the version one more, the space the same. At first the space is
// the repair's, or empty.
//
//	uint difference << 7 | flags
//	uint …         the rest of the time, see below
//	uint           flag 3: how many versions are left out before this one
//	space          flag 2: another space
//	uint           flag 4: kind, up to 255; version 10 and later: and 2^8 times how many bytes the
//	               proof has, and 2^24 times how many of them, at its end, are left out, as the
//	               proof before in the message has the same
//	uint, uint     flag 5: expiry: milliseconds after the update's, counter
//	[ … ], [ … ]   flag 6: context (strictly ascending, no version 0) and dependencies,
//	               both of (replica, uint version)
//	bin            key
//	bin            value, and after it the proof, which may be one of several updates, from this one on
//
// A time is its difference to the time of the update before; for the first of a
// batch or run, how much it is before the message's HLC. Flags 0 and 1 are a
// number that says how:
//
//	0  difference in ticks of the HLC
//	1  difference in milliseconds; the counter (the low 16 bits) is 0
//	2  difference in milliseconds; uint counter
//	3  nothing beside the flags; uint milliseconds, uint counter
//
// Milliseconds count modulo 2^48, ticks modulo 2^64, so any two times can follow
// each other. Beyond its key and value, an update of a long run takes 6 to 12 bytes
// (TestBytesPerUpdate).
//
// # Versions of the format
//
// Nodes of different releases work in one cluster: each message has the newest
// version that its receiver can read. A codec reads and writes all versions from
// [Version] to [Newest], and takes the version from the message's [message.Format].
//
//	5  message.FormatBase
//	6  message.FormatRanges: a replica hash has a From
//	7  message.FormatClocks: a message says what the sender's clock shows
//	8  message.FormatNotes: nodes ask each other
//	9  message.FormatSketch: a sketch may stand for a digest
//	10 message.FormatProofs: updates have proofs of who wrote them
//	11 message.FormatJoin: a repair asks for verdicts, and there are seats
//
// Nodes find out by themselves what others read:
//   - A SYN has version [Version]: its receiver may have been replaced by another
//     release a moment ago. Only one with a sketch has the newest that both read; if two of these get
//     no answer, the next one has none. The highest byte of a SYN's exchange says up to which format
//     the sender reads.
//   - The ACK has the newest version that both read. So has all that follows between
//     these two, until one of them begins another life: then it starts with a SYN.
//   - A LIVE has version [Version], too. It is encoded once for all who get it. Only where updates
//     have proofs it has version 10 for those who read that.
//
// To add a format, add a constant to package message, at the end, and one to Newest.
// Write and read what is new only if the message has that format; a field that an
// earlier format lacks is zero there, and the engine must do with that. Then add a
// sample and its bytes to TestGolden. What a SYN or a LIVE says can only grow in a
// format that all nodes of a cluster read.
//
// The oldest format is given up in two releases. The first begins exchanges in the next
// one, and still reads the oldest: it works with all that read the next one. The second
// no longer reads the oldest: it works with the first and later ones.
//
// The version and the cluster are checked before anything else, also before the
// number of fields.
//
// # Limits and errors
//
// Decode returns [ErrVersion], [ErrCluster] or [ErrMalformed], wrapped with the
// field and the offset. It never panics. These are malformed, too:
//
//   - bytes behind the message;
//   - names over message.MaxName, or more than message.MaxBatch updates in a batch;
//   - a part that is not below parts, or entries out of an order that is said above.
//
// Nothing is allocated on the word of a length alone: an array must have a byte left
// for each element, and updates five. All memory of a Decode, garbage included, is at
// most [MaxGrowth] times the input and 1 KiB.
//
// Encode panics when a batch cannot be expressed: that is a bug of the caller.
package wire
