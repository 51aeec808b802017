package engine_test

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/insecure-scuttlebutt/scuttlebutt/clock"
	"github.com/insecure-scuttlebutt/scuttlebutt/model"
)

// A scriptPrinter collects the output of a script. It prints no times, epochs, hashes, or exchange numbers.
type scriptPrinter struct {
	out    strings.Builder
	topics []traceTopic        // the parts of messages to print
	epochs map[string][]uint64 // for each node, in order of appearance
}

// endBlock returns the output of a block, and ends any trace.
func (pr *scriptPrinter) endBlock() string {
	text := pr.out.String()
	pr.out.Reset()
	pr.topics = nil
	return text
}

// learn numbers an incarnation, if it is new.
func (pr *scriptPrinter) learn(r clock.Replica) {
	if pr.epochs == nil {
		pr.epochs = map[string][]uint64{}
	}
	if !slices.Contains(pr.epochs[r.Node], r.Epoch) {
		pr.epochs[r.Node] = append(pr.epochs[r.Node], r.Epoch)
	}
}

// replica names the incarnations of node a as a, a#2, a#3, and so on.
func (pr *scriptPrinter) replica(r clock.Replica) string {
	pr.learn(r)
	if i := slices.Index(pr.epochs[r.Node], r.Epoch); i > 0 {
		return fmt.Sprintf("%s#%d", r.Node, i+1)
	}
	return r.Node
}

func (pr *scriptPrinter) dot(r clock.Replica, v clock.Version) string {
	return fmt.Sprintf("%s:%d", pr.replica(r), v)
}

func (pr *scriptPrinter) vector(v clock.Vector) string {
	var dots []string
	for r, version := range v.All() {
		dots = append(dots, pr.dot(r, version))
	}
	return "{" + strings.Join(dots, " ") + "}"
}

func (pr *scriptPrinter) update(u *model.Update) string {
	text := fmt.Sprintf("%s %s=%s", pr.dot(u.Replica, u.Version), u.Key, u.Value)
	if u.IsTombstone() {
		text = fmt.Sprintf("%s delete %s", pr.dot(u.Replica, u.Version), u.Key)
	}
	if u.Context.Len() > 0 {
		text += " replaces " + pr.vector(u.Context)
	}
	return text
}

// show prints one aspect of the state of a process.
func (pr *scriptPrinter) show(aspect string, p *process) error {
	var text string
	switch aspect {
	case "keys":
		text = cmp.Or(strings.Join(p.read(), " "), "no keys")
		if !p.engine.Clean() {
			text += " (dirty)"
		}
		if len(p.engine.Debt()) > 0 {
			text += " (in debt)"
		}
	case "log":
		var all []string
		for _, u := range p.retained() {
			all = append(all, pr.update(u))
		}
		text = "retains " + cmp.Or(strings.Join(all, ", "), "nothing")
	case "reserve":
		r := p.engine.Reserve()
		text = fmt.Sprintf("reserves %d for %s", r.Tombstones, cmp.Or(strings.Join(r.Nodes, " "), "no node"))
		if forgotten := p.engine.Stats().Forgotten; forgotten > 0 {
			text += fmt.Sprintf("; has forgotten %d", forgotten)
		}
	case "vector":
		text = "vector " + pr.vector(p.engine.Vector())
	case "horizon":
		text = "horizon " + pr.vector(p.engine.Horizon())
	case "sync":
		text = "is synced"
		if p.starting {
			text = "is starting"
		}
	case "majority":
		text = "has no majority"
		if p.engine.HasMajority(p.script.now) {
			text = "has a majority"
		}
		if missing := p.engine.MissingVoters(p.script.now); len(missing) > 0 {
			text += "; missing voters: " + strings.Join(missing, " ")
		}
	default:
		return fmt.Errorf("unknown aspect %q", aspect)
	}
	fmt.Fprintf(&pr.out, "%s: %s\n", p.label, text)
	return nil
}

// await prints whether p acknowledges the latest write of author, by the rule of Await and Confirm.
func (pr *scriptPrinter) await(p, author *process) {
	d := author.lastWrite
	answer := "does not acknowledge"
	if seen, _ := p.engine.Reflects(d); seen && !p.engine.IsInDoubt(d) {
		answer = "acknowledges"
	}
	fmt.Fprintf(&pr.out, "%s: %s %s\n", p.label, answer, pr.dot(d.Replica, d.Version))
}
