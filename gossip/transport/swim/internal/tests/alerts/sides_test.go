//go:build system

package alerts

import (
	"regexp"
	"slices"
	"strings"
	"testing"
)

// A side is one operand of an "or" in the expression of an alert.
type side struct {
	alert   string
	text    string
	without string // the whole expression, with an empty vector in place of this side
}

const emptyVector = " vector(0) > 0 "

// delimiters matches the tokens that begin or end a side. It also matches strings and comments,
// so that their contents are skipped.
var delimiters = regexp.MustCompile(`"[^"]*"|#.*|[()]|\b(?i:or)\b`)

// findSides returns the sides of every "or" in an expression, at any depth. No operator has a
// lower precedence, so a side extends to the next "or", or to the enclosing parenthesis.
func findSides(alert, expr string) (sides []side) {
	type level struct {
		start int // of the current operand
		hasOr bool
	}
	expr = "(" + expr + ")"
	var open []level
	endSide := func(end int) {
		start := open[len(open)-1].start
		sides = append(sides, side{alert, strings.TrimSpace(expr[start:end]), expr[:start] + emptyVector + expr[end:]})
	}

	for _, at := range delimiters.FindAllStringIndex(expr, -1) {
		switch strings.ToLower(expr[at[0]:at[1]]) {
		case "(":
			open = append(open, level{start: at[1]})
		case "or":
			endSide(at[0])
			open[len(open)-1] = level{start: at[1], hasOr: true}
		case ")":
			if open[len(open)-1].hasOr {
				endSide(at[0])
			}
			open = open[:len(open)-1]
		}
	}
	return sides
}

// isolates reports whether the scenario claims to raise an alert through this side alone.
func (s scenario) isolates(operand side) bool {
	namesIt := func(prefix string) bool { return strings.HasPrefix(operand.text, prefix) }
	return slices.Contains(s.raises, operand.alert) && slices.ContainsFunc(s.through, namesIt)
}

func TestEverySideHasFault(t *testing.T) {
	t.Parallel()
	for _, operand := range readRules(t).sides {
		if !slices.ContainsFunc(faults, func(s scenario) bool { return s.isolates(operand) }) {
			t.Errorf("no scenario raises %s only through %s", operand.alert, operand.text)
		}
	}
}

func TestFindSides(t *testing.T) {
	t.Parallel()
	for expr, want := range map[string][]string{
		`errors{kind="this or (that"} > 0 # or not` + "\n": nil,
		"a > 0 or f(b) unless c\nOR d":                     {"a > 0", "f(b) unless c", "d"},
		"a - (b or c) > 0 or d":                            {"b", "c", "a - (b or c) > 0", "d"},
	} {
		var got []string
		for _, operand := range findSides("Alert", expr) {
			got = append(got, operand.text)
		}
		if !slices.Equal(got, want) {
			t.Errorf("the sides of %q are %q, want %q", expr, got, want)
		}
	}
}
