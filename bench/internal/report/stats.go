package report

import (
	"encoding/json"
	"math"
	"slices"
	"time"
)

// Jain is Jain's index of fairness of rates: (Σx)² / (n·Σx²). It is 1 when all
// are equal and 1/n when one has everything; of nothing at all, and of nobody,
// it is 1.
func Jain(rates []float64) float64 {
	var sum, squares float64
	for _, x := range rates {
		sum += x
		squares += x * x
	}
	if squares == 0 {
		return 1
	}
	return sum * sum / (float64(len(rates)) * squares)
}

// Mean is the arithmetic mean, NaN of nothing.
func Mean(values []float64) float64 {
	var sum float64
	for _, v := range values {
		sum += v
	}
	return sum / float64(len(values))
}

// Quantile returns the value below which the fraction q of values lies, between
// two of them by proportion; NaN of nothing. It leaves values as they are.
func Quantile(values []float64, q float64) float64 {
	if len(values) == 0 {
		return math.NaN()
	}
	sorted := slices.Sorted(slices.Values(values))
	at := q * float64(len(sorted)-1)
	low := int(at)
	high := min(low+1, len(sorted)-1)
	return sorted[low] + (at-float64(low))*(sorted[high]-sorted[low])
}

// Number is a value that may be missing: NaN is null in JSON, and so is infinity.
type Number float64

// MarshalJSON implements json.Marshaler.
func (n Number) MarshalJSON() ([]byte, error) {
	if math.IsNaN(float64(n)) || math.IsInf(float64(n), 0) {
		return []byte("null"), nil
	}
	return json.Marshal(float64(n))
}

// Missing is what was not measured.
var Missing = Number(math.NaN())

func Milliseconds(d time.Duration) float64 { return float64(d) / float64(time.Millisecond) }
