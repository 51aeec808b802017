package main

import (
	"strings"
	"time"
	"unicode/utf8"
)

// marks are the bars of a staleness graph. markBounds has the upper bound of each bar but the last,
// on a logarithmic scale.
const marks = "▁▂▃▄▅▆▇█"

var markBounds = []time.Duration{
	10 * time.Millisecond, 30 * time.Millisecond, 100 * time.Millisecond, 300 * time.Millisecond,
	time.Second, 3 * time.Second, 10 * time.Second,
}

// downMark stands for a second in which the node was down.
const downMark = '·'

// mark returns the bar for a staleness.
func mark(d time.Duration) rune {
	if d == downSecond {
		return downMark
	}
	i := 0
	for i < len(markBounds) && d > markBounds[i] {
		i++
	}
	return []rune(marks)[i]
}

// spark draws a sparkline of the latest values, with the newest on the right.
func spark(history []time.Duration, width int) string {
	var s strings.Builder
	for i := len(history) - width; i < len(history); i++ {
		if i < 0 {
			s.WriteByte(' ')
			continue
		}
		s.WriteRune(mark(history[i]))
	}
	return s.String()
}

func sparkLegend() string {
	var s strings.Builder
	for i, bound := range markBounds {
		s.WriteRune([]rune(marks)[i])
		s.WriteString(" ≤" + bound.String() + "  ")
	}
	last, _ := utf8.DecodeLastRuneInString(marks)
	s.WriteString(string(last) + " more  " + string(downMark) + " down")
	return s.String()
}
