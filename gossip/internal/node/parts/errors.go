package parts

import (
	"fmt"
	"slices"
	"strings"
)

// Join is like errors.Join, but the text is one line, and shows only the first few errors. A node can have
// thousands of groups or blobs.
func Join(errs ...error) error {
	list := slices.DeleteFunc(slices.Clone(errs), func(err error) bool { return err == nil })
	if len(list) == 0 {
		return nil
	}
	return errorList(list)
}

type errorList []error

func (l errorList) Error() string {
	const maxShown = 5
	var texts []string
	for _, err := range l[:min(len(l), maxShown)] {
		texts = append(texts, err.Error())
	}
	if len(l) > maxShown {
		texts = append(texts, fmt.Sprintf("and %d more", len(l)-maxShown))
	}
	return strings.Join(texts, "; ")
}

func (l errorList) Unwrap() []error { return l }
