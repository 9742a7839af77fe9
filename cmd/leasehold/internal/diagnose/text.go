package diagnose

import (
	"fmt"
	"time"
)

// Span formats a duration for people, in the largest unit that leaves two digits: "40 s", "12 min", "30 h", "9 days".
func Span(d time.Duration) string {
	switch {
	case d < 100*time.Second:
		return fmt.Sprintf("%d s", d/time.Second)
	case d < 100*time.Minute:
		return fmt.Sprintf("%d min", d/time.Minute)
	case d < 48*time.Hour:
		return fmt.Sprintf("%d h", d/time.Hour)
	}
	return fmt.Sprintf("%d days", d/(24*time.Hour))
}

// milliseconds converts the milliseconds in a gRPC message to a duration. It limits the value, because another process may send any number.
func milliseconds[T int64 | uint64](ms T) time.Duration {
	return time.Duration(max(min(float64(ms), 1<<42), -1<<42)) * time.Millisecond
}
