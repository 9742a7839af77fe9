package contract

import (
	"errors"
)

// The errors that package cluster releases. Their meanings are documented there.
var (
	ErrNotLeader    = errors.New("not the leader")
	ErrBusy         = errors.New("log is busy")
	ErrUnknown      = errors.New("outcome unknown")
	ErrNotFresh     = errors.New("cannot prove that the state is up to date")
	ErrNoLeader     = errors.New("no leader")
	ErrNotRunning   = errors.New("node is not running")
	ErrWrongCluster = errors.New("wrong cluster")
	ErrRemoved      = errors.New("removed from the cluster")
	ErrNoMember     = errors.New("no such member")
	ErrLastVoter    = errors.New("last voter")
	ErrQuorum       = errors.New("the cluster would lose its quorum")
	ErrInvalid      = errors.New("invalid request")
	ErrTooOld       = errors.New("version too old for the cluster")
)
