// Package retry has a pause between two attempts that a context can cancel, and random jitter, so that many agents do not retry at once.
package retry
