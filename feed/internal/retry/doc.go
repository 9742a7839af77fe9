// Package retry provides the pause between two attempts; a context can cancel the pause. It also provides random jitter, so that many agents do
// not retry at the same moment.
package retry
