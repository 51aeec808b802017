//go:build long

package model_test

import (
	"testing"
)

func TestAllocationIsLinear(t *testing.T) {
	skipIfShort(t)
	for name, run := range linearWorkloads(t) {
		t.Run(name, func(t *testing.T) { checkLinear(t, 2_000, run) })
	}
}
