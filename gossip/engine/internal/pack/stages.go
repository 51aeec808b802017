package pack

import (
	"slices"

	"github.com/insecure-scuttlebutt/scuttlebutt/clock"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/message"
)

// A [Packer.CausalCut] examines every source. With thousands of sources, that costs far more than
// the message that it fills. A long transfer therefore sorts the oldest updates into stages, once
// for many messages, and cuts each message from the sources of one stage. Versions never change, so
// the order stays valid when updates are superseded meanwhile.

const (
	// maxUnstaged is the largest number of sources that form a single stage.
	maxUnstaged = 256
	// stageUpdates is the number of updates in a stage, except that writes are not split.
	stageUpdates = 2048
)

// A Stage lists the sources that take part in a few consecutive messages, in ascending order.
type Stage []Part

// A Part says how far a stage reaches in one source.
type Part struct {
	Source  int // the index among the sources
	Through clock.Version
}

// Stages holds the stages that have yet to be sent, oldest first.
type Stages []Stage

// NeedsStages reports whether this many sources are worth dividing into stages.
func NeedsStages(sources int) bool { return sources > maxUnstaged }

// NewStages divides the oldest updates of the sources into stages. It takes about two updates for
// each source, so that its cost is proportional to the result.
func NewStages(sources []Source) Stages {
	var all Stages
	mg := newMerger(sources)
	for len(mg.queue) > 0 && mg.updates < min(2*len(sources), message.MaxBatch-stageUpdates) {
		end := mg.updates + stageUpdates
		for len(mg.queue) > 0 && mg.updates < end && len(mg.steps) < 2*stageUpdates {
			mg.takeOldest()
		}
		all = append(all, stageOf(mg.steps))
		mg.steps = mg.steps[:0]
	}
	return all
}

// stageOf returns the stage with the last step of each source. It reorders the steps.
func stageOf(steps []step) Stage {
	slices.SortStableFunc(steps, func(a, b step) int { return a.source - b.source })
	var stage Stage
	for i, s := range steps {
		if i == len(steps)-1 || steps[i+1].source != s.source {
			stage = append(stage, Part{s.source, s.through})
		}
	}
	return stage
}

// Current drops the parts for which isDone returns true, until it finds a stage with an unfinished
// part. It returns that stage, or nil if there is none.
func (all *Stages) Current(isDone func(Part) bool) Stage {
	for len(*all) > 0 {
		stage := slices.DeleteFunc((*all)[0], isDone)
		(*all)[0] = stage
		if len(stage) > 0 {
			return stage
		}
		*all = (*all)[1:]
	}
	return nil
}
