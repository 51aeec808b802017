package waiters

import (
	"fmt"
	"strings"
)

// AbbreviateNames lists up to five names, and counts the rest.
func AbbreviateNames(names []string) string {
	if len(names) > 5 {
		return fmt.Sprintf("%s and %d more", strings.Join(names[:5], ", "), len(names)-5)
	}
	return strings.Join(names, ", ")
}
