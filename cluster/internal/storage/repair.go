package storage

import (
	"errors"
	"fmt"

	"github.com/leasehold/leasehold/cluster/raftlog"
)

// damageError is an error about damage that says what to do.
type damageError struct{ error }

// Unwrap returns what is damaged in the node's files.
func (r damageError) Unwrap() error { return r.error }

// withRepairHint adds to an error about damaged files of the node what the operator can do, once.
func withRepairHint(dir string, err error) error {
	if _, hinted := errors.AsType[damageError](err); hinted || !errors.Is(err, raftlog.ErrDamaged) {
		return err
	}
	return damageError{fmt.Errorf("%w. The node does not run with damaged files. %s", err, repairHint(dir))}
}

func repairHint(dir string) string {
	return fmt.Sprintf("If the other nodes run, %s; if they do not, keep a copy and see docs/recovery.md", JoinAgainHint(dir))
}

// JoinAgainHint says what to do with a node that cannot go on while others do. With bootstrap_expect 1, and if cluster.join names nobody else, it would
// create a second cluster.
func JoinAgainHint(dir string) string {
	return fmt.Sprintf("set cluster.bootstrap_expect: 0 and empty %q so that the node joins again with a new id", dir)
}
