// Package devices tests servers whose stream clients come and go (gossip.SyncConfig.Client), in
// virtual time.
//
// TestDeviceFleet has an exact oracle, which knows only the calls that succeeded. Each key is
// written once, and is deleted only by a node that shows it. The flags -devices and -for set the
// size of a run.
package devices
