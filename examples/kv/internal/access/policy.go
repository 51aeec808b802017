// Package access authenticates the clients of the HTTP API, and enforces the rules in the -access
// file.
package access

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

// Policy holds the rules of the -access file, and keeps them up to date. A nil *Policy allows
// everything.
type Policy struct {
	name  string
	fixed bool                           // the file is a pipe or a device, which can be read only once
	cas   func() (*x509.CertPool, error) // returns the current client CAs; nil without -tls-ca
	log   *slog.Logger

	mu       sync.Mutex
	file     textfile.File // the source of rules; zero if there is none
	stamp    stamp         // of file; zero unless it is reliable
	rules    rules
	invalid  error     // describes the invalid lines of file
	err      error     // result of the last reload
	checked  time.Time // time of the last reload
	readable time.Time // when the file was last readable
}

// Open reads an access file. Unlike Reload, it fails if any line is invalid. If name is empty, it
// returns nil. The function cas returns the current client CAs, and is nil if there are none.
func Open(name string, cas func() (*x509.CertPool, error), log *slog.Logger) (*Policy, error) {
	if name == "" {
		return nil, nil
	}
	info, err := os.Stat(name)
	if err != nil {
		return nil, fmt.Errorf("-access: %w", err)
	}
	p := &Policy{name: name, fixed: !info.Mode().IsRegular(), cas: cas, log: log}
	file, err := textfile.Read(name)
	if err == nil {
		p.rules, err = parseRules(file, cas != nil, log)
	}
	if err != nil {
		return nil, fmt.Errorf("-access: %w", err)
	}
	p.file, p.readable = file, time.Now()
	p.warnIfEmpty()
	return p, nil
}

// Reload applies the current contents of the file. It returns an error for as long as the file is
// unreadable or has an invalid line.
func (p *Policy) Reload() error {
	_, err := p.current(0)
	return err
}

// current returns the rules and the result of the last reload. It reloads first, unless that was
// done less than maxAge ago.
func (p *Policy) current(maxAge time.Duration) (rules, error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if !p.fixed && time.Since(p.checked) >= maxAge {
		// The stamp must be reliable before the read begins, and still apply when it ends.
		begin := time.Now()
		before := stampOf(p.name)
		p.stamp = stamp{}
		p.err = p.update()
		wasRead := !p.readable.Before(begin)
		if wasRead && before.isReliable(begin) && stampOf(p.name) == before {
			p.stamp = before
		}
		p.checked = time.Now()
	}
	return p.rules, p.err
}

// isUnchanged reports whether the file's stamp shows that the rules are up to date.
func (p *Policy) isUnchanged() bool {
	if p.fixed {
		return true
	}
	latest := stampOf(p.name)

	p.mu.Lock()
	defer p.mu.Unlock()
	if latest == (stamp{}) || latest != p.stamp {
		return false
	}
	p.readable = time.Now()
	return true
}

// update reads the file and applies it. The caller holds p.mu.
func (p *Policy) update() error {
	file, err := p.readSettled()
	if err != nil {
		if time.Since(p.readable) < unreadableGrace {
			return fmt.Errorf("%w; the previous rules apply for up to %v", err, unreadableGrace)
		}
		p.file, p.rules = textfile.File{}, nil
		return fmt.Errorf("%w; all clients are denied", err)
	}
	p.readable = time.Now()
	if !sameFile(file, p.file) {
		p.file = file
		p.rules, p.invalid = parseRules(file, p.cas != nil, p.log)
		p.log.Info("reloaded the -access file", "rules", len(p.rules))
		p.warnIfEmpty()
	}
	if p.invalid != nil {
		return fmt.Errorf("%w; only the valid rules apply", p.invalid)
	}
	return nil
}

// readSettled reads the file, and if it has changed, waits until it stops changing. It compares
// contents, because a copy may keep the modification time of the original.
func (p *Policy) readSettled() (textfile.File, error) {
	previous := p.file
	for i := 0; ; i++ {
		file, err := textfile.Read(p.name)
		if err != nil || sameFile(file, previous) || i == maxSettles {
			return file, err
		}
		previous = file
		time.Sleep(settleTime)
	}
}

func sameFile(a, b textfile.File) bool { return a.Name == b.Name && bytes.Equal(a.Data, b.Data) }

func (p *Policy) warnIfEmpty() {
	if len(p.rules) == 0 {
		p.log.Warn("the -access file has no rules, so all clients are denied", "file", p.name)
	}
}

// roleOf returns the highest role that the credentials have under rules no older than maxAge. If
// they include a certificate that is no longer valid, certErr says why, and only the token counts.
func (p *Policy) roleOf(c credentials, maxAge time.Duration) (have role, certErr error) {
	if maxAge == 0 && p.isUnchanged() {
		maxAge = recheckInterval // still read it at times, in case the file system's times are wrong
	}
	rules, _ := p.current(maxAge) // the node reports the error when it calls Reload
	have = rules[c.token]
	if len(c.chain) == 0 || p.cas == nil {
		return have, nil
	}
	if err := c.verifier.verify(c.chain, p.cas); err != nil {
		return have, err
	}
	for _, s := range subjectsOf(c.chain[0]) {
		have = max(have, rules[s])
	}
	return have, nil
}
