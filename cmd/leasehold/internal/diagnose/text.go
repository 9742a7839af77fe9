package diagnose

import (
	"fmt"
	"time"
)

// Span writes a time for people, in its largest unit that leaves two digits: "40 s", "12 min", "30 h", "9 days".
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

// milliseconds is a time of the gRPC contract. Others may have sent it, so it can be of any size.
func milliseconds[T int64 | uint64](ms T) time.Duration {
	return time.Duration(max(min(float64(ms), 1<<42), -1<<42)) * time.Millisecond
}
