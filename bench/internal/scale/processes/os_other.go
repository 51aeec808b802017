//go:build !linux

package processes

import (
	"errors"
	"os"
	"os/exec"
	"time"
)

// options.Run rejects other systems before it needs these functions.

func isolateThread() (bool, error)       { return false, errors.ErrUnsupported }
func cpuTime(int) (time.Duration, error) { return 0, errors.ErrUnsupported }
func setOwnGroup(*exec.Cmd)              {}
func suspend(*os.Process) error          { return errors.ErrUnsupported }
func lowerPriority(int) (func(), error)  { return nil, errors.ErrUnsupported }
