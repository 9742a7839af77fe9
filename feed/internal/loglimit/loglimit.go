// Package loglimit limits the rate of log lines about bad input. So a file in the wrong format does not fill the log, but a new error is still
// logged months later. Callers count all bad input, whether it is logged or not.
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
