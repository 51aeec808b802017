package shapes

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"os/signal"
	"syscall"
	"time"
)

// workerFlag is the only argument of a worker process. The worker reads requests from its standard
// input, and writes a reply to each, both as JSON. It exits when its input ends.
const workerFlag = "-internal-shapes"

// A request has one field set.
type request struct {
	Trial *trialConfig // the reply is costs
	Large *largeStep   // the reply is a largeReply
}

// A worker is a running worker process.
type worker struct {
	cmd      *exec.Cmd
	requests io.WriteCloser
	replies  *json.Decoder
}

// startWorker starts a process with the default settings for garbage collection. The caller must
// close it.
func startWorker(ctx context.Context) (*worker, error) {
	self, err := os.Executable()
	if err != nil {
		return nil, err
	}
	cmd := exec.CommandContext(ctx, self, workerFlag)
	cmd.Env = append(os.Environ(), "GOGC=100", "GOMEMLIMIT=off")
	cmd.Stderr = os.Stderr

	stdin, err := cmd.StdinPipe()
	if err != nil {
		return nil, err
	}
	stdout, err := cmd.StdoutPipe()
	if err != nil {
		return nil, err
	}
	cmd.Cancel = stdin.Close
	cmd.WaitDelay = 10 * time.Second

	if err := cmd.Start(); err != nil {
		return nil, err
	}
	return &worker{cmd, stdin, json.NewDecoder(stdout)}, nil
}

// An envelope carries a reply or an error.
type envelope struct {
	Reply any
	Error string
}

// call sends a request, and decodes the reply into the value that reply points to.
func (w *worker) call(r request, reply any) error {
	if err := json.NewEncoder(w.requests).Encode(r); err != nil {
		return fmt.Errorf("writing to a worker process: %w", err)
	}

	e := envelope{Reply: reply}
	if err := w.replies.Decode(&e); err != nil {
		return fmt.Errorf("reading from a worker process: %w", err)
	}
	if e.Error != "" {
		return errors.New(e.Error)
	}
	return nil
}

// close waits until the worker has exited.
func (w *worker) close() error {
	_ = w.requests.Close() // fails only if an interrupt has closed it
	return w.cmd.Wait()
}

// ServeWorker answers requests and exits, if [Run] started this process for that purpose. Otherwise
// it returns at once. A program or test that calls Run must call ServeWorker first.
func ServeWorker() {
	if len(os.Args) != 2 || os.Args[1] != workerFlag {
		return
	}

	// The parent handles signals. Standard input ends when the parent is interrupted or dies.
	signal.Ignore(os.Interrupt, syscall.SIGTERM)
	if err := serve(os.Stdin, os.Stdout); err != nil {
		fmt.Fprintln(os.Stderr, err)
		os.Exit(1)
	}
	os.Exit(0)
}

func serve(in io.Reader, out io.Writer) (err error) {
	ctx, cancel := context.WithCancel(context.Background())
	defer cancel()

	requests := make(chan request)
	go func() {
		defer close(requests)
		defer cancel()
		for decoder := json.NewDecoder(in); ; {
			var r request
			if decoder.Decode(&r) != nil {
				return
			}
			requests <- r
		}
	}()

	var large largeNode
	defer func() { err = errors.Join(err, large.close()) }()
	for r := range requests {
		var e envelope
		var failure error
		if r.Trial != nil {
			e.Reply, failure = runTrial(ctx, *r.Trial)
		} else {
			e.Reply, failure = large.do(ctx, *r.Large)
		}
		if failure != nil {
			e = envelope{Error: failure.Error()}
		}

		if err := json.NewEncoder(out).Encode(e); err != nil {
			return err
		}
	}
	return nil
}
