package feed

import (
	"log/slog"

	"github.com/leasehold/leasehold/feed/internal/problem"
)

// Troubles collects the errors that stop a source from reading its server, one for each subject, such as a file or a socket. It is safe for
// concurrent use.
type Troubles struct {
	log *slog.Logger
	set problem.Set
}

// NewTroubles returns an empty Troubles. The Troubles writes a log line, with the subject, whenever an error appears, changes or is cleared.
func NewTroubles(log *slog.Logger) *Troubles { return &Troubles{log: log} }

// Set stores err as the current error of the given subject, such as a file or a socket. A nil err clears the subject's error.
func (t *Troubles) Set(about string, err error) {
	t.set.Report(t.log, problem.Problem{About: about, Code: problem.Fault}, err)
}

// Has reports whether the given subject, such as a file or a socket, currently has an error.
func (t *Troubles) Has(about string) bool {
	return t.set.Has(problem.Problem{About: about, Code: problem.Fault})
}

// String returns the text of one current error, for Condition.Trouble, or "" if there is none. If several subjects have errors, String chooses
// the subject that was passed to Set first.
func (t *Troubles) String() string {
	if all := t.set.List(); len(all) > 0 {
		return all[0].Text
	}
	return ""
}
