package swim

import (
	"cmp"
	"context"
	"log/slog"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/transport"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/transport/swim/internal/stats"
)

const (
	// maxProblems limits the problems of one kind that are listed and logged.
	maxProblems = 10
	// newProblemDelay is the minimum time after a warning before a new problem of that kind causes another.
	newProblemDelay = time.Minute
)

// warnings holds the log message for each kind of problem.
var warnings = map[transport.ProblemKind]string{
	transport.ProblemAlone:    "swim: cannot join the cluster through any seed: trying again",
	transport.ProblemIsolated: "swim: no other member answers: trying again",
	transport.ProblemLink:     "swim: cannot connect to running members: check their advertised addresses, and the firewalls",
	transport.ProblemLoopback: "swim: other machines cannot connect to this node: bind to and advertise an address that they can reach",
	transport.ProblemName:     "swim: another process has this node's name: stop or rename one of them",
	transport.ProblemSeed:     "swim: some seeds do not answer: the cluster may be split, trying again",
}

// A fault is a condition that is a problem if it lasts.
type fault struct {
	addr, text string    // see transport.Problem
	seen       time.Time // when it was last observed; zero means now
}

// problemList holds a transport's current problems, and logs them. It is safe for concurrent use, and
// may be called under any lock.
type problemList struct {
	log *slog.Logger

	mu    sync.Mutex
	kinds map[transport.ProblemKind]problemGroup
}

// A problemGroup is the state of one kind of problem.
type problemGroup struct {
	since    map[string]time.Time // when each fault was first seen, by address
	listed   []transport.Problem  // the faults that have outlasted their grace period, sorted
	logged   []transport.Problem  // the problems in the latest warning
	loggedAt time.Time
	reminder stats.Reminder
	isQuiet  bool // see setQuiet
}

func (g problemGroup) level() slog.Level {
	if g.isQuiet {
		return slog.LevelInfo
	}
	return slog.LevelWarn
}

func newProblemList(log *slog.Logger) *problemList {
	return &problemList{log: log, kinds: map[transport.ProblemKind]problemGroup{}}
}

// set replaces the faults of one kind. A fault becomes a problem once every call during the grace period
// has included its address, and it has been observed again since. The problem ends with the first call
// that omits the address. While it lasts, set repeats its warning with backoff.
func (l *problemList) set(kind transport.ProblemKind, grace time.Duration, faults ...fault) {
	l.mu.Lock()
	defer l.mu.Unlock()
	now, old := time.Now(), l.kinds[kind]
	g := old
	g.since, g.listed = map[string]time.Time{}, nil
	for _, f := range faults {
		g.since[f.addr] = cmp.Or(old.since[f.addr], now)
		if cmp.Or(f.seen, now).Sub(g.since[f.addr]) >= grace || hasAddr(old.listed, f.addr) {
			g.listed = append(g.listed, transport.Problem{Kind: kind, Addr: f.addr, Text: f.text})
		}
	}
	count := len(g.listed)
	slices.SortFunc(g.listed, func(a, b transport.Problem) int {
		return cmp.Or(cmp.Compare(a.Addr, b.Addr), cmp.Compare(a.Text, b.Text))
	})
	g.listed = g.listed[:min(count, maxProblems)]

	anyNew := slices.ContainsFunc(g.listed, func(p transport.Problem) bool { return !hasAddr(g.logged, p.Addr) })
	switch {
	case len(faults) == 0 && g.logged != nil:
		l.log.Info("swim: a problem has ended", "problem", string(kind))
		g = problemGroup{isQuiet: g.isQuiet}
	case count > 0:
		reminderDue := g.reminder.IsDue(now) // also schedules the next reminder
		newProblemDue := anyNew && now.Sub(g.loggedAt) >= newProblemDelay
		if reminderDue || newProblemDue {
			l.log.Log(context.Background(), g.level(), warnings[kind], "problem", string(kind), "causes", describe(g.listed), "count", count)
			g.logged, g.loggedAt = g.listed, now
		}
	}
	l.kinds[kind] = g
}

// setQuiet sets whether the problems of one kind are logged as information instead of warnings.
// When that ends, the next warning is due at once.
func (l *problemList) setQuiet(kind transport.ProblemKind, isQuiet bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	g := l.kinds[kind]
	if g.isQuiet && !isQuiet {
		g.reminder = stats.Reminder{}
	}
	g.isQuiet = isQuiet
	l.kinds[kind] = g
}

// all returns the current problems, sorted by kind and address.
func (l *problemList) all() (list []transport.Problem) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, g := range l.kinds {
		list = append(list, g.listed...)
	}
	slices.SortStableFunc(list, func(a, b transport.Problem) int { return cmp.Compare(a.Kind, b.Kind) })
	return list
}

func hasAddr(list []transport.Problem, addr string) bool {
	return slices.ContainsFunc(list, func(p transport.Problem) bool { return p.Addr == addr })
}

// describe formats a list as one line.
func describe[T interface{ String() string }](list []T) string {
	lines := make([]string, len(list))
	for i, v := range list {
		lines[i] = v.String()
	}
	return strings.Join(lines, "; ")
}

// Problems returns the current problems, up to 10 of each kind. The list is updated every second.
func (t *Transport) Problems() []transport.Problem { return t.problems.all() }
