package pace

import (
	"context"
	"slices"
	"testing"
	"testing/synctest"
	"time"
)

// A stall counts for every write that it delays, even if it outlasts the measured function.
func TestStall(t *testing.T) {
	const stall = 100 * time.Millisecond
	for _, tt := range []struct {
		name           string
		writer, reader time.Duration // when each resumes
		want           []float64     // nil for an error
	}{
		{"none", 0, 0, []float64{0, 0, 0, 0}},
		{"writer", stall, 0, []float64{100, 90, 80, 70}},
		{"reader", 0, stall, []float64{100, 90, 80, 70}},
		{"never visible", 0, time.Hour, nil},
	} {
		synctest.Test(t, func(t *testing.T) {
			begin := time.Now()
			sent := make(chan struct{}, 100)
			write := func(ctx context.Context) error {
				err := Until(ctx, begin.Add(tt.writer))
				sent <- struct{}{}
				return err
			}
			watch := func(ctx context.Context, shows func(int)) {
				for n := 1; Until(ctx, begin.Add(tt.reader)) == nil; n++ {
					select {
					case <-sent:
						shows(n)
					case <-ctx.Done():
					}
				}
			}
			f := func() error { return Until(t.Context(), begin.Add(35*time.Millisecond)) }
			got, err := measure(t.Context(), f, write, watch)
			if !slices.Equal(got, tt.want) || (err != nil) != (tt.want == nil) {
				t.Errorf("%s: latencies = %v, %v; want %v", tt.name, got, err, tt.want)
			}
		})
	}
}
