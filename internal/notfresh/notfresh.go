// Package notfresh describes why a node cannot confirm that its data is up to date (cluster.ErrNotFresh), so that a command can show advice to
// the operator. The node attaches this cause to its error, and package rpc sends the cause in the details of the gRPC status.
package notfresh

import (
	"errors"
)

// Cause is why a node cannot prove that it is up to date. The values are sent between releases, so they never change.
type Cause string

// The causes. The empty Cause means that the cause is unknown.
const (
	NoLeader Cause = "NO_LEADER" // no leader has given the node a read index
	Starting Cause = "STARTING"  // the node has not been ready since it started
	Behind   Cause = "BEHIND"    // the node has a read index from the leader, but has not applied the log up to it
	Restored Cause = "RESTORED"  // the cluster was restored or recovered, and the leader waits for the agents
)

type causeError struct {
	error
	cause Cause
}

func (e causeError) Unwrap() error { return e.error }

// With attaches a cause to err, which must not be nil. The text of err does not change.
func With(cause Cause, err error) error { return causeError{err, cause} }

// Of returns the outermost cause that is attached to err, or the empty Cause.
func Of(err error) Cause {
	e, _ := errors.AsType[causeError](err)
	return e.cause
}
