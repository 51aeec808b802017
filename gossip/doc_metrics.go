// # Metrics
//
// If Config.Metrics is set, a node registers the following metrics there, and unregisters them when it
// closes. The label node has the node's name, so many nodes can share a registry; Config.Metrics says
// what happens if the label is taken. Metrics whose names end in _total are counters. Dead updates are
// tombstones and expired updates.
//
// Is the node up to date?
//
//	scuttlebutt_staleness_seconds               age of others' updates on arrival, a histogram
//	scuttlebutt_pending                         updates that peers have and this node lacks
//	scuttlebutt_clean                           1: state is exact for all that is known, else 0
//	scuttlebutt_synced                          1: it has what its peers had when it started, else 0
//	scuttlebutt_members{state}                  nodes, this one included
//	scuttlebutt_links                           connections for live updates
//	scuttlebutt_failed_seeds                    addresses of Config.Join, while none leads to others
//	scuttlebutt_catch_ups_total                 times that it began to fetch much from one peer
//	scuttlebutt_catch_up_versions{state}        versions of what it is fetching so
//
// Are writers throttled? These exist with flow control only:
//
//	scuttlebutt_write_rate{rate}                updates per second of this node
//	scuttlebutt_throttled_total                 writes refused that would have had to wait
//	scuttlebutt_writers_waiting                 writes that wait for their turn
//	scuttlebutt_write_wait_seconds              time that held back writes waited, a histogram
//
// Is there room? Spaces that the node has not attached are counted together, as space "":
//
//	scuttlebutt_stored_bytes{space}             bytes of keys and values
//	scuttlebutt_dead_bytes{space}               bytes of those, in dead updates
//	scuttlebutt_retained_updates{space}         updates, dead ones included
//	scuttlebutt_tombstones{space}               tombstones
//	scuttlebutt_expired_updates{space}          updates that have expired
//	scuttlebutt_space_limit{space,limit}        what the space may hold; infinite without a limit
//	scuttlebutt_quota_refused_total{space}      local writes refused: the space is full
//	scuttlebutt_replicas                        replicas of which something is known
//	scuttlebutt_watchers                        watches under way
//	scuttlebutt_watch_pending                   changes kept for watches: not shown yet
//
// Is the state on disk? These exist with Config.Dir only:
//
//	scuttlebutt_store_failing                   1: the disk fails, and writes are refused, else 0
//	scuttlebutt_store_bytes_total               bytes of changes, written to logs
//	scuttlebutt_store_commits_total             writes to the disk that these took
//	scuttlebutt_store_snapshots_total           snapshots of the whole state
//
// What does it cost?
//
//	scuttlebutt_exchanges_total{result}         exchanges begun here
//	scuttlebutt_exchanges_answered_total        exchanges begun by others
//	scuttlebutt_updates_total{direction}        updates in exchanges, and written here
//	scuttlebutt_live_updates_total{direction}   updates in live messages
//	scuttlebutt_messages_total{direction,kind}  messages of the protocol
//	scuttlebutt_bytes_total{direction,channel}  bytes of these, as encoded
//	scuttlebutt_pulls_total                     requests for more within an exchange
//
// Are deletes collected?
//
//	scuttlebutt_stable_lag_seconds              age of the oldest dead update that waits; 0: none
//	scuttlebutt_collection_blocked              reasons to wait: see Status.Waiting
//	scuttlebutt_collection_waiting_for{peer}    1 for each of the first 100 nodes in Status.WaitingFor
//	scuttlebutt_collected_updates_total         dead updates dropped: all members know them
//	scuttlebutt_collected_bytes_total           bytes of their keys and values
//	scuttlebutt_reports_total                   reports to other members of what is known here
//	scuttlebutt_resets_total                    times that a resync removed dead updates
//	scuttlebutt_reset_updates_total             updates that this removed
//	scuttlebutt_reset_bytes_total               bytes of their keys and values
//	scuttlebutt_retired_nodes                   names of nodes that left, were lost, or restarted
//	scuttlebutt_vanished_total                  replicas of which nothing has to be known any more
//
// Is something lost or refused on the way? Later exchanges make up for it:
//
//	scuttlebutt_dropped_total{reason}           messages refused, or not sent
//	scuttlebutt_transport_total{counter}        the transport's own counters: see package swim
//	scuttlebutt_batches_refused_total           batches of updates that were not applied
//	scuttlebutt_gaps_total                      batches that began after what is known
//	scuttlebutt_live_gaps_total                 live messages after a gap
//	scuttlebutt_open_holes_total                batches applied while what supersedes is missing
//	scuttlebutt_cleanings_total                 snapshots that peers granted for a resync
//	scuttlebutt_rebased_total                   resyncs that finished comparing states with a peer
//	scuttlebutt_repairs_total                   resyncs that began to compare states with a peer
//	scuttlebutt_repaired_updates_total          updates that these comparisons brought
//	scuttlebutt_repaired_bytes_total            bytes of their keys and values
//
// Is something wrong? In a healthy cluster these stay at 0:
//
//	scuttlebutt_clock_ahead_seconds             how far its clock is ahead of the others'; < 0: behind
//	scuttlebutt_refused_updates_total{peer,reason}  updates without a good signature of their author
//	scuttlebutt_unauthorized_updates_total      updates that do not count: see Config.MayWrite
//	scuttlebutt_held_total                      batches cut short: their writer's clock is ahead
//	scuttlebutt_forks_total                     updates with two contents: a name was used twice
//	scuttlebutt_epochs_total                    times that this node had to begin a new life
//	scuttlebutt_type_conflicts_total            peers with another type of model in a space
//	scuttlebutt_undecodable_total               reads of values that were written as another type
//	scuttlebutt_mismatches_total                peers that know the same and show something else
//	scuttlebutt_damaged_updates_total           updates that changed in memory, fetched again
//
// The values of labels:
//
//	result           equal (nothing to do), complete (all that the peer had is here), partial, timeout
//	direction        sent, received (new here), redundant (known already), written (here)
//	direction, live  sent (once, however many peers it goes to), received, redundant
//	channel          datagram, stream
//	kind             syn, ack, fin, pull, push, repair; live (fresh updates), receipt (of live ones);
//	                 prune, graft (of which writers live ones are wanted, in a large cluster);
//	                 ask, answer (of nodes about each other, see Explain)
//	reason           received: version, cluster, malformed, refused (by the protocol)
//	                 to be sent: no_peer, queue_full, too_large, closed, send (anything else)
//	reason, updates  unsigned, forged (altered, or signed with a key that is not the author's)
//	state, catch-up  have, lacking
//	state, members   alive, suspect, failed, left
//	limit            keys (retained updates less dead ones), bytes (as in stored_bytes)
//	rate             desired (written, or wanted while writes wait),
//	                 maximum (may be written; infinite while none is held back),
//	                 capacity (what exchanges carry)
//
// The histogram of staleness has buckets from 1 ms to 5 min. They are narrow from 50 to 500 ms, which
// is typical of a healthy cluster, and from 5 to 30 s, which is typical of heavy packet loss.
package gossip
