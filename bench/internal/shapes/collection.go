package shapes

import (
	"context"
	"fmt"
	"iter"
	"slices"
)

// A collection stores records in one of the library's data types, on one node.
type collection interface {
	// put writes the records with one call. Unless the data type has batches, there is only one.
	put(ctx context.Context, records []record) error

	// thin deletes one record in every step, and returns the others. The given records must be the
	// collection's whole contents.
	thin(ctx context.Context, records []record, step int) ([]record, error)

	// check returns an error unless the collection has exactly the given records.
	check(want []record) error
}

// thinEach implements collection.thin for a data type that deletes single records. It starts at the
// end, so that the index that it passes to remove is also the record's current position.
func thinEach(records []record, step int, remove func(at int, r record) error) ([]record, error) {
	var kept []record
	for at, r := range slices.Backward(records) {
		if at%step != 0 {
			kept = append(kept, r)
			continue
		}
		if err := remove(at, r); err != nil {
			return nil, err
		}
	}

	slices.Reverse(kept)
	return kept, nil
}

// checkEach implements collection.check for a data type of the given length that can look up a
// record.
func checkEach(want []record, length int, has func(record) bool) error {
	if length != len(want) {
		return fmt.Errorf("the node has %d records, want %d", length, len(want))
	}
	for _, r := range want {
		if !has(r) {
			return fmt.Errorf("record %d is missing or wrong", r.number)
		}
	}
	return nil
}

// checkOrder implements collection.check for a data type that keeps its records in order.
func checkOrder(want []record, texts iter.Seq[string]) error {
	length := 0
	for text := range texts {
		if length < len(want) && text != want[length].text {
			return fmt.Errorf("position %d does not have record %d", length, want[length].number)
		}
		length++
	}

	if length != len(want) {
		return fmt.Errorf("the node has %d records, want %d", length, len(want))
	}
	return nil
}

func texts(records []record) []string {
	all := make([]string, len(records))
	for i, r := range records {
		all[i] = r.text
	}
	return all
}
