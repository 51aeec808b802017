package main

import (
	"os"
	"os/signal"
	"syscall"
)

// catchSignals keeps SIGHUP and SIGPIPE from ending the process. It returns a channel that receives
// SIGHUP, and buffers one until the daemon is ready to reload.
//
// Only a daemon calls it. A command should end quietly when its terminal or its pipe is closed.
func catchSignals() <-chan os.Signal {
	signal.Ignore(syscall.SIGPIPE) // the reader of the log may exit
	hangups := make(chan os.Signal, 1)
	signal.Notify(hangups, syscall.SIGHUP)
	return hangups
}
