package main

import (
	"errors"
	"fmt"
	"io/fs"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip"
)

// The exit statuses of a daemon. A supervisor must not restart it after exitReplaced; see
// deploy/kv.service. Go's runtime also uses 2 for a crash. Commands use 3 for a missing key.
const (
	exitFailed   = 1 // another attempt may succeed
	exitInvalid  = 2 // the operator must correct the settings
	exitReplaced = 4 // another daemon has this one's name
)

// exitError is an error with an exit status other than exitFailed.
type exitError struct {
	error
	status int
}

func (e exitError) Unwrap() error { return e.error }

// exitStatus returns the exit status of a daemon that has failed with err.
func exitStatus(err error) int {
	if e, ok := errors.AsType[exitError](err); ok {
		return e.status
	}
	return exitFailed
}

// invalid marks an error as caused by the daemon's settings. It makes an exception for a file that
// cannot be read, because a volume may not be mounted yet.
func invalid(err error) error {
	if _, ok := errors.AsType[*fs.PathError](err); ok {
		return err
	}
	return exitError{err, exitInvalid}
}

// explainNameTaken replaces an error that reports a name conflict, and returns others as they are.
func explainNameTaken(err error, name string) error {
	if !errors.Is(err, gossip.ErrNameTaken) {
		return err
	}
	return exitError{fmt.Errorf("-name: another live node has this name: %q; keep this daemon stopped, or rename it", name), exitReplaced}
}
