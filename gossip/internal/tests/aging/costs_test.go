//go:build long

package aging

import (
	"fmt"
	"strings"
)

// maxGrowth is the factor by which a cost may grow with age.
const maxGrowth = 1.5

// A cost is a count of bytes or objects.
type cost struct {
	name      string
	value     int
	allowance int // the growth allowed beyond maxGrowth at this age
}

// costs describes a cluster at one age.
type costs struct {
	starts int
	rows   []cost
}

func (c *costs) add(name string, value int) { c.addWithAllowance(name, value, 0) }

func (c *costs) addWithAllowance(name string, value, allowance int) {
	c.rows = append(c.rows, cost{name, value, allowance})
}

// compare describes each cost that has grown too much.
func compare(young, old costs) (excesses []string) {
	for i, after := range old.rows {
		before := young.rows[i]
		limit := int(maxGrowth*float64(before.value)) + after.allowance
		if after.value > limit {
			excesses = append(excesses, fmt.Sprintf("%s: %d at first, and %d after %d starts, want at most %d",
				after.name, before.value, after.value, old.starts, limit))
		}
	}
	return excesses
}

// table returns the costs at both ages in Markdown.
func table(young, old costs) string {
	var b strings.Builder
	fmt.Fprintf(&b, "| Cost | New | After %d starts |\n|---|---|---|\n", old.starts)
	for i, after := range old.rows {
		fmt.Fprintf(&b, "| %s | %d | %d |\n", after.name, young.rows[i].value, after.value)
	}
	return b.String()
}
