// Package duequeue orders updates by the time at which they expire or can be collected.
//
// A dead update is a tombstone or an expired update, whose only job is to hide older values. It can
// be dropped once its time is stable, which package members determines. The engine then takes the
// due updates from a [Queue], has their models discard them, and raises their replicas' floors.
//
// See gossip/design/tombstone-gc.md.
package duequeue
