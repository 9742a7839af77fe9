package serverconf

import (
	"errors"
	"fmt"
	"strings"
)

// Few joins the first items with sep, and counts the others. So a text stays short, also for a configuration with thousands of subnets.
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
