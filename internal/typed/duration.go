package typed

import (
	"fmt"
	"strconv"
	"strings"
	"time"
)

// Duration reads a whole number of days such as 3d, or a duration of Go such as 72h. A day has 24 hours.
func Duration(s string) (time.Duration, error) {
	number, inDays := strings.CutSuffix(s, "d")
	if !inDays {
		return time.ParseDuration(s)
	}
	days, err := strconv.ParseUint(number, 10, 16) // 65,535 days fit into a Duration
	if err != nil {
		return 0, fmt.Errorf("%.60q: want whole days, such as 3d", s)
	}
	return time.Duration(days) * 24 * time.Hour, nil
}
