package upstream

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/leasehold/leasehold/feed/internal/problem"
)

// The subjects of problems. The name of a query is a subject too.
const (
	reaching    = "the upstream server"
	subscribing = "subscriptions"
	reading     = "answers"
)

// maxTroubles limits how many problems Condition shows: each query can have one.
const maxTroubles = 3

// troubles holds the problems of the source, by subject. It is safe for concurrent use.
type troubles struct{ all problem.Set }

// set stores err as the problem of a subject, or ends the problem if err is nil. It reports whether the subject had no problem before. A
// changed text is not new: it may differ only in the local port.
func (t *troubles) set(about string, err error) (isNew bool) {
	p := problem.Problem{About: about, Code: problem.Fault, MissesLeases: true}
	switch about {
	case reaching:
		p.Code = problem.Unreachable
	case subscribing:
		p.MissesLeases = false // queries are used instead
	case reading:
	default:
		if err != nil {
			err = fmt.Errorf("%s: %w", about, err)
		}
	}
	return t.all.Put(p.With(oneLine(err))) == "" && err != nil
}

// shown returns the first maxTroubles problems, and the number of the others. An unreachable server comes first; the rest is sorted by subject.
func (t *troubles) shown() problem.List {
	all := t.all.List()
	slices.SortFunc(all, func(a, b problem.Problem) int {
		return cmp.Or(cmp.Compare(a.Code, b.Code), cmp.Compare(a.About, b.About))
	})
	if more := len(all) - maxTroubles; more > 0 {
		all = append(all[:maxTroubles], all[maxTroubles].With(fmt.Sprintf("and %d more", more)))
	}
	return all
}

// oneLine returns the text of err, which may have a line for each server, as one line. It returns "" for nil.
func oneLine(err error) string {
	if err == nil {
		return ""
	}
	return strings.ReplaceAll(err.Error(), "\n", "; ")
}
