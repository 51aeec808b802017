// Package model has replicated data types, and the interfaces for writing your own.
//
// A [Model] is the state of one space. A space has a name, such as "settings" or "carts", under which
// every node attaches the same type of model. The engine delivers every [Update] of a space to all
// nodes that have attached it. The model decides how an update changes the state, and which older
// updates it makes redundant. It never deals with messages, vectors, peers or retries.
//
// # Models in this package
//
//	you want                                          model       when two write at the same time
//	a value for each key: settings, routes, flags     Map         the later write wins
//	how often, how much: hits, quotas, votes          Counter     both count; a reset discards the adds that it has seen
//	who or what belongs: members, tags, carts         Set         an add wins over a remove
//	a value that nobody may lose: documents, drafts   Register    both values stay until somebody has seen both
//	what happened: an audit trail, a feed, a chat     Log         both are kept, in the same order on all nodes
//	what each node is: role, load, address            Presence    cannot happen: each node sets only its own
//	things in an order that people choose: tasks      List        both inserts are kept; a remove is final
//	a text that several write at once: notes          Text        both inserts are kept; a remove is final
//
// [Map] suits nearly everything, and costs least. Three things do not belong in its values:
//
//   - A number that several nodes change with [Map.Update]: of two concurrent changes one is
//     lost. Use a [Counter].
//   - A list or text that several nodes change, for the same reason. Use a [Set], or a [List],
//     [Text] or [Log] if the order counts.
//   - A value that must never be lost to a concurrent write. Use a [Register], and choose between
//     concurrent values with [Register.Resolve].
//
// A [Log] keeps every event until the node that appended it truncates it. [Presence] is for what is
// true only while its node is up.
//
// Except for Log and Presence, each model holds any number of named items: keys, counters, sets and so
// on. So one space is enough for all of them. The comment of each type begins with its conflict rule,
// and also says what it costs.
//
// # Handles
//
// Each model here is also a typed handle: a program reads and writes through the same value that it
// attaches to a node. The zero value is ready to be attached, but only once. Attach it before other
// goroutines use it. From then on its methods are safe for concurrent use.
//
// Before it is attached, and after its space is detached, a handle reads as empty, and its writes
// return [ErrDetached].
//
// # Values
//
// A []byte or string is stored as it is, and any other value as msgpack, unless the handle has a
// [Codec]. All nodes read the value that was written. A value that would be read back differently is
// refused, with an error that names the field. These are the rules:
//
//	exported fields           are stored under their names, or those of `msgpack:"name"` tags;
//	                          json tags mean nothing here
//	unexported fields         are not stored; a struct that has no others is refused
//	time.Time                 is the same instant, in UTC
//	nil and empty             stay apart, but a []byte or string that is the whole value is never
//	                          nil, and a pointer to something nil, or with omitempty what is
//	                          empty, is nil; a nil pointer to an embedded struct is one to its
//	                          zero value
//	NaN                       is NaN
//	integers in an any        are int64, or uint64 if they are too large for that
//	other things in an any    are float64, bool, string, []byte, time.Time, []any and
//	                          map[string]any, whatever types they were made of
//	other interfaces          take nil, errors, and types known to msgpack.RegisterExt
//	channels, functions       are refused; Attach refuses a handle whose values are that alone
//	arrays and maps           may nest 100 deep
//
// Equal values are encoded as equal bytes, so a [Set] recognises elements that contain maps. Types with
// msgpack methods of their own must ensure that themselves. An integer element of a Set may have
// different types in different programs, say int and int64, and is still the same element. That does
// not hold for integers inside an element.
//
// The size of an update is limited: see the limits in package gossip.
//
// # When a type changes
//
// Programs with different versions of a type can share a cluster, and read each other's values:
//
//	a field is added, or removed    the others are read; the one that is missing is zero
//	a field is renamed              it is another one, unless a msgpack tag has the old name
//	an integer gets wider           it is read
//	an integer gets narrower        it is read if it fits
//	an integer becomes a float      it is read if the float can be as exact
//	a field becomes a pointer       it is read; the other way nil becomes zero
//	any other change of type        the value does not decode
//
// A program whose type lacks a field removes that field from the values that it writes. A value that
// does not decode is not shown, but it still exists, and [Map.Lookup] reports it. A write that depends
// on it returns [ErrUndecodable] and changes nothing. The host is notified, too: see [ReportHost].
//
// # Expiry
//
// [Map.SetTTL] sets a value that expires, [Set.AddTTL] adds such elements, and [Counter.AddTTL] adds an
// amount that stops counting later. All nodes hide an expired value at the same moment. It still hides
// older values, and is dropped some time later.
//
// # What calls cost
//
// The time of a call hardly depends on how much data there is, with three exceptions:
//
//   - A method that lists everything takes time in proportion to that.
//   - A write to a [Register] looks at all its current values.
//   - A reset of a [Counter] looks at one total for each node that added to it.
//
// # Watching
//
// [Map.Watch] iterates over changes, whether they were written on this node or elsewhere. On request it
// begins with the current state. It shows the latest value of every key, and skips older ones if it
// cannot keep up. It never delays writes. The other models have the same method.
//
// # Lists and texts
//
// [List] and [Text] find an element by its index in a time that hardly depends on their length. An
// index is valid for one call only, as other nodes insert and remove elements. A [Cursor] stays at its
// place among the elements, and means the same on all nodes. So nodes can show each other's cursors, by
// sharing them in a [Presence].
//
// What one node inserts in one place stays together, even if others insert there at the same time. For
// that, elements have places in a tree, as in Fugue, by Weidner and Kleppmann ("The Art of the Fugue",
// 2025). Unlike in Fugue, each update contains its whole path through the tree. So it does not depend
// on other updates, and removed text can be collected like anything else that is deleted.
//
// The price is the length of the paths: some 6 to 11 bytes per level. An insert in the middle of
// existing text adds a level. Texts written by people have few levels, but a program that always
// inserts in the middle of its last insert adds one each time. When a path reaches 512 bytes, the next
// insert there also rewrites the text around it, with shorter paths. If others change that text at the
// same time, what they removed may come back, and what they replaced may stand beside its replacement.
//
// # Writes that depend on a value
//
// Each of these is atomic on the node that makes it. If two nodes make one at the same time, the later
// write wins, whatever its condition was.
//
//	Map.Create           sets a value if there is none
//	Map.CompareAndSet    sets a value if the present one is still the one that was read
//	Map.Edit             leaves, sets or deletes each of several keys, and keeps their TTLs;
//	                     every node shows all the changes at once
//	Map.Update           sets what a function makes of the present value, without a TTL
//	Map.SetIf, DeleteIf  sets or deletes under any condition
//
// # Laws
//
// Nodes receive updates in different orders, and some more than once. They may never receive an update
// that a newer one replaces. Still, nodes that know the same updates must show the same state. So these
// laws must hold:
//
//  1. The value of a model depends on the set of updates it retains, and on nothing else: not on
//     their order, the time of day, or chance. An expired update is still part of the set.
//  2. Updates of one replica arrive in the order of their versions, those of different replicas
//     in any order. Every such order gives the same value.
//  3. Applying an update again changes nothing.
//  4. "a supersedes b" means that dropping b never changes the value, whatever else is known,
//     then or later. The engine drops b for good, on one node long before another.
//  5. Supersedes is a strict partial order: nothing supersedes itself, and if c supersedes b, and
//     b supersedes a, then c supersedes a. It is decided from c and a alone, also on a node that
//     has never seen b.
//  6. Of the updates that a model retains, none supersedes another. Apply reports every one that
//     became redundant, or the new one itself.
//
// Law 4 is the one that needs thought. Take a counter. If each update is an increment, it must not
// supersede the previous one. If each update has its replica's running total, it may.
//
// Package [github.com/insecure-scuttlebutt/scuttlebutt/model/modeltest] checks the laws. Call its
// Check from a test of your own: it runs your model through random histories, and shows the
// smallest one found that breaks a law. The usual mistakes, and the law that it reports:
//
//	the order of arrival decides                            convergence
//	equal timestamps are not told apart, for instance       supersession
//	  by the dots of their updates
//	an increment supersedes the one before                  supersession
//	a delete leaves no trace, so that what it deleted       supersession
//	  comes again from somebody else
//	a delete hides instead of superseding                   removal: deletes are collected
//	a context of overwritten dots alone: what those had     strict order
//	  overwritten is alive where they never arrive
//	the engine's vector as a context: it covers what        strict order
//	  came with other keys, and was not seen with this one
//	what has expired is hidden by the clock of its reader   determinism
//
// # Writing a model
//
// Decide what an update means, and encode that in Key, Value and Kind. An update that only removes
// something has the bit [Tombstone] in its Kind: it is collected once every member is known to have it.
// Then implement [Model]. The example named custom is a whole model in 60 lines, with its test.
//
//   - Apply runs while the node's lock is held: it must only compute.
//   - It may keep the pointer it is given, and should. The bytes of an update are in the engine's
//     log already, so a model that refers to them stores nothing twice.
//   - An update is never changed.
//
// To give the model methods for its users, implement [Handle]. Keep the [Host] that Bind receives, and
// read between its RLock and RUnlock. To write, call Host.Write with a function that puts a [Draft]
// into its [Tx]. The state does not change while that function runs, so a write may depend on what it
// reads.
//
// To let users watch the model, implement [Watcher]. It collects changes, and drops those that later
// ones make unnecessary. Then range over Host.Watch, which does the waiting.
//
// A model may implement more interfaces, which the engine uses:
//
//	interface   what the model gains
//	Typed       nobody attaches another type of model to the same space elsewhere
//	Expirer     updates with a TTL expire, at the same moment for all readers and watches
//	Verifier    a node notices when its memory fails, and mends it
//	Preparer    it hears which updates come next, and can fetch their memory meanwhile
//	Finder      the engine can ask for the one update that it retains for a key
//
// So may the host. A handle checks for these interfaces in Bind:
//
//	interface     what the host tells or does         who needs it
//	SelfHost      which replica it writes as          Counter, Log, Presence, List, Text
//	VersionHost   which version comes next            List, Text; Counter: what it adds for a while
//	StableHost    what all members have               Set, Register: their updates get smaller
//	MemberHost    which nodes are there               Presence, Log, List, Text
//	StandingHost  who has come or gone                Presence: it need not look at all nodes
//	SeedHost      a number that nobody can guess      Map: no choice of keys makes it slow
//	DraftHost     takes a draft without a function    writes that do not depend on the state
//
// Some updates must supersede exactly what their writer had seen, whatever the clocks say. Such an
// update carries a version vector of its key in Update.Context. The vector is made of the dots of the
// updates that it replaces, and of their contexts. [Set] and [Register] do so, in siblings.go.
//
// # Concurrency
//
// This package only computes: it starts no goroutines, never blocks, and takes no lock but the host's.
// [Map.Get] hardly ever needs even that one.
package model
