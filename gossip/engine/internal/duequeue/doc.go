// Package duequeue orders updates by the time at which they expire or can be collected. Package
// state keeps one [Queue] for expiry and two for collection, and acts on the updates that are due.
package duequeue
