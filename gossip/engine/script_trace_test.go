package engine_test

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/insecure-scuttlebutt/scuttlebutt/clock"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/engine/internal/members"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/message"
	"github.com/insecure-scuttlebutt/scuttlebutt/model"
)

// A traceTopic describes the parts of a message that concern one mechanism. A script prints only the topics that it
// is about, so a change to another mechanism leaves its output alone.
type traceTopic func(*scriptPrinter, *message.Message) []string

var traceTopics = map[string]traceTopic{
	"updates":     (*scriptPrinter).updates,
	"resyncs":     (*scriptPrinter).resyncs,
	"comparisons": (*scriptPrinter).comparisons,
	"verdicts":    (*scriptPrinter).verdicts,
	"reports":     (*scriptPrinter).reports,
	"seats":       (*scriptPrinter).seats,
	"prunings":    (*scriptPrinter).prunings,
	"pages":       (*scriptPrinter).pages,
	"checkpoints": (*scriptPrinter).checkpoints,
}

// trace selects the topics to print.
func (pr *scriptPrinter) trace(names []string) error {
	pr.topics = nil
	for _, name := range names {
		topic, ok := traceTopics[name]
		if !ok {
			return fmt.Errorf("unknown topic %q", name)
		}
		pr.topics = append(pr.topics, topic)
	}
	return nil
}

// message prints the selected topics of a message, if it has any. It leaves out repetitions within a block.
func (pr *scriptPrinter) message(from, to *process, m *message.Message) {
	var parts []string
	for _, topic := range pr.topics {
		parts = append(parts, topic(pr, m)...)
	}
	line := fmt.Sprintf("%s > %s  %s\n", from.label, to.label, strings.Join(parts, ", "))
	isRepeat := strings.Contains("\n"+pr.out.String(), "\n"+line)
	if len(parts) > 0 && !isRepeat {
		pr.out.WriteString(line)
	}
}

func (pr *scriptPrinter) updates(m *message.Message) (parts []string) {
	batches := slices.Clone(m.Batches)
	slices.SortStableFunc(batches, func(a, b message.Batch) int { return a.Replica.Compare(b.Replica) })
	for _, b := range batches {
		for v := b.From + 1; v <= b.Through; v++ {
			if i := slices.IndexFunc(b.Updates, func(u *model.Update) bool { return u.Version == v }); i >= 0 {
				parts = append(parts, pr.update(b.Updates[i]))
			} else {
				parts = append(parts, pr.dot(b.Replica, v)+" hole")
			}
		}
		if b.Floor > b.From {
			parts = append(parts, "floor "+pr.dot(b.Replica, b.Floor))
		}
	}
	if len(parts) > 0 && m.Unsure {
		parts = append(parts, "the holes are suspect")
	}
	if m.Repair != nil {
		for _, u := range m.Repair.Updates {
			parts = append(parts, "repair with "+pr.update(u))
		}
	}
	return parts
}

func (*scriptPrinter) resyncs(m *message.Message) []string {
	switch {
	case !m.Cleaning:
		return nil
	case m.Kind == message.Syn:
		return []string{"resync?"}
	}
	return []string{"snapshot"}
}

func (pr *scriptPrinter) comparisons(m *message.Message) []string {
	step := m.Repair
	if step == nil {
		return nil
	}
	var ranges, dots []string
	for _, h := range step.Hashes {
		ranges = append(ranges, fmt.Sprintf("%s..%d", pr.dot(h.Replica, h.From+1), h.Through))
	}
	for _, d := range step.Dots {
		dots = append(dots, pr.dot(step.Range.Replica, d.Version))
	}
	list := func(all []string) string { return cmp.Or(strings.Join(all, " "), "nothing") }
	switch step.Phase {
	case message.RepairHashes:
		return []string{"hashes of " + list(ranges)}
	case message.RepairDiffer:
		return []string{list(ranges) + " differs"}
	case message.RepairAsk:
		return []string{"which updates of " + pr.replica(step.Range.Replica) + "?"}
	case message.RepairDots:
		return []string{"retains " + list(dots)}
	case message.RepairJudge:
		return []string{"is " + list(dots) + " dead?"}
	}
	return nil
}

func (pr *scriptPrinter) verdicts(m *message.Message) (parts []string) {
	if m.Repair == nil || m.Repair.Phase != message.RepairVerdict {
		return nil
	}
	for _, d := range m.Repair.Dots {
		verdict := " is dead"
		if d.Content == 0 {
			verdict = " may be live"
		}
		parts = append(parts, pr.dot(m.Repair.Range.Replica, d.Version)+verdict)
	}
	return parts
}

// reports describes only the sender's own report.
func (pr *scriptPrinter) reports(m *message.Message) (parts []string) {
	for _, r := range m.Reports {
		if r.Member != m.From {
			continue
		}
		text := "report with head " + pr.dot(r.Member, r.Head)
		if r.Safe > 0 {
			text += " and a safe time"
		}
		parts = append(parts, text)
	}
	return parts
}

func (*scriptPrinter) seats(m *message.Message) (parts []string) {
	phases := []string{"a voter", "leaving", "excluded", "returning"}
	for _, seat := range m.Seats {
		parts = append(parts, seat.Node+" is "+phases[seat.Turn%uint64(len(phases))])
	}
	slices.Sort(parts)
	return parts
}

func (pr *scriptPrinter) prunings(m *message.Message) (parts []string) {
	for _, t := range m.Retired {
		for _, epoch := range pr.epochs[t.Node] {
			name := pr.replica(clock.Replica{Node: t.Node, Epoch: epoch})
			switch p, ok := members.PruningOf(&t, epoch); {
			case !ok:
			case p.Turn == message.Sealed:
				parts = append(parts, name+" is pruned and sealed")
			case p.IsRevived():
				parts = append(parts, name+" is revived")
			default:
				parts = append(parts, fmt.Sprintf("%s is pruned at version %d", name, p.Version))
			}
		}
	}
	slices.Sort(parts)
	return parts
}

func (*scriptPrinter) pages(m *message.Message) []string {
	switch {
	case m.Page == nil || m.Page.Table != message.RetirementTable:
		return nil
	case m.Kind == message.Pull:
		return []string{"retirements?"}
	}
	return []string{"page of retirements"}
}

func (*scriptPrinter) checkpoints(m *message.Message) []string {
	if len(m.Checkpoint) == 0 {
		return nil
	}
	return []string{"checkpoint"}
}
