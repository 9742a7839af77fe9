package serverconf

import (
	"errors"
	"fmt"
	"strings"
)

// Few joins the first three items with sep, and adds the number of the remaining items. This keeps a message short, even for a configuration with
// thousands of subnets.
func Few[T any](items []T, sep string) string {
	const most = 3
	var texts []string
	for _, item := range items[:min(len(items), most)] {
		texts = append(texts, fmt.Sprint(item))
	}
	if len(items) > most {
		texts = append(texts, fmt.Sprintf("and %d more", len(items)-most))
	}
	return strings.Join(texts, sep)
}

// Summarize returns one error for the parts of a configuration that are not in use, or nil if there are none.
func Summarize(skipped []error) error {
	if len(skipped) == 0 {
		return nil
	}
	return errors.New(Few(skipped, "; "))
}
