// Package loglimit is the rate limit for log lines about bad input. A file in the wrong format then does not fill the log, and a new error is
// still logged after months. Callers count all bad input, including the part that they do not log.
package loglimit

import (
	"time"

	"golang.org/x/time/rate"
)

// Burst is how many lines are logged at once. After them, one is logged each Pause.
const (
	Burst = 100
	Pause = 30 * time.Second
)

// New returns a limiter whose Allow reports whether to log the next line.
func New() *rate.Limiter { return rate.NewLimiter(rate.Every(Pause), Burst) }
