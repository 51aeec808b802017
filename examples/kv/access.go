package main

import (
	"bytes"
	"crypto/x509"
	"fmt"
	"log/slog"
	"os"
	"sync"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/textfile"
)

const (
	// unreadableGrace is how long the previous rules apply while the access file is missing or
	// unreadable. It leaves time to replace the file, and after it everyone is denied.
	unreadableGrace = 15 * time.Second

	// A file that is rewritten in place is briefly empty or incomplete. To avoid denying clients
	// because of that, a change applies once two reads, settleTime apart, agree.
	settleTime = 100 * time.Millisecond
	maxSettles = 10
)

// access holds the rules of the -access file, and keeps them up to date. A nil *access allows
// everything.
type access struct {
	name  string
	fixed bool                           // the file is a pipe or a device, which can be read only once
	cas   func() (*x509.CertPool, error) // returns the current client CAs; nil without -tls-ca
	log   *slog.Logger

	mu       sync.Mutex
	file     textfile.File // the source of rules; zero if there is none
	rules    rules
	invalid  error     // describes the invalid lines of file
	err      error     // result of the last reload
	checked  time.Time // time of the last reload
	readable time.Time // when the file was last readable
}

// openAccess reads an access file. Unlike a reload, it fails if any line is invalid.
func openAccess(name string, cas func() (*x509.CertPool, error), log *slog.Logger) (*access, error) {
	if name == "" {
		return nil, nil
	}
	info, err := os.Stat(name)
	if err != nil {
		return nil, fmt.Errorf("-access: %w", err)
	}
	a := &access{name: name, fixed: !info.Mode().IsRegular(), cas: cas, log: log}
	file, err := textfile.Read(name)
	if err == nil {
		a.rules, err = parseRules(file, cas != nil)
	}
	if err != nil {
		return nil, fmt.Errorf("-access: %w", err)
	}
	a.file, a.readable = file, time.Now()
	a.warnIfEmpty()
	return a, nil
}

// reload applies the current contents of the file. It returns an error for as long as the file is
// unreadable or has an invalid line.
func (a *access) reload() error {
	_, err := a.current(0)
	return err
}

// current returns the rules and the result of the last reload. It reloads first, unless that was
// done less than maxAge ago.
func (a *access) current(maxAge time.Duration) (rules, error) {
	a.mu.Lock()
	defer a.mu.Unlock()
	if !a.fixed && time.Since(a.checked) >= maxAge {
		a.err = a.update()
		a.checked = time.Now()
	}
	return a.rules, a.err
}

// update reads the file and applies it. The caller holds a.mu.
func (a *access) update() error {
	file, err := a.readSettled()
	if err != nil {
		if time.Since(a.readable) < unreadableGrace {
			return fmt.Errorf("%w; the previous rules apply for up to %v", err, unreadableGrace)
		}
		a.file, a.rules = textfile.File{}, nil
		return fmt.Errorf("%w; all clients are denied", err)
	}
	a.readable = time.Now()
	if !sameFile(file, a.file) {
		a.file = file
		a.rules, a.invalid = parseRules(file, a.cas != nil)
		a.log.Info("reloaded the -access file", "rules", len(a.rules))
		a.warnIfEmpty()
	}
	if a.invalid != nil {
		return fmt.Errorf("%w; only the valid rules apply", a.invalid)
	}
	return nil
}

// readSettled reads the file, and if it has changed, waits until it stops changing. It compares
// contents, because a copy may keep the modification time of the original.
func (a *access) readSettled() (textfile.File, error) {
	previous := a.file
	for i := 0; ; i++ {
		file, err := textfile.Read(a.name)
		if err != nil || sameFile(file, previous) || i == maxSettles {
			return file, err
		}
		previous = file
		time.Sleep(settleTime)
	}
}

func sameFile(a, b textfile.File) bool { return a.Name == b.Name && bytes.Equal(a.Data, b.Data) }

func (a *access) warnIfEmpty() {
	if len(a.rules) == 0 {
		a.log.Warn("the -access file has no rules, so all clients are denied", "file", a.name)
	}
}

// roleOf returns the highest role that the credentials have under rules no older than maxAge. If
// they include a certificate that is no longer valid, certErr says why, and only the token counts.
func (a *access) roleOf(c credentials, maxAge time.Duration) (have role, certErr error) {
	rules, _ := a.current(maxAge) // the node reports the error when it calls reload
	have = rules[c.token]
	if len(c.chain) == 0 || a.cas == nil {
		return have, nil
	}
	if err := c.verifier.verify(c.chain, a.cas); err != nil {
		return have, err
	}
	for _, s := range subjectsOf(c.chain[0]) {
		have = max(have, rules[s])
	}
	return have, nil
}
