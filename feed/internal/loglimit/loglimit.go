// Package loglimit limits how much of its bad input an agent or a source logs, so that a file of another kind does not fill the log, and
// a new fault is still seen after months. Callers count all bad input, also what they do not log.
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
