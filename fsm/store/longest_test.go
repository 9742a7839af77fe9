package store

import (
	"testing"

	"github.com/leasehold/leasehold/internal/proof"
)

func TestDoubtLastsForTheConfiguredLeaseTime(t *testing.T) {
	const week = 7 * 86400
	s := newProving()
	s.state("x", run("a", 1), host4("192.0.2.1", 1, s.now-10_000))
	s.looked("x", "a", proof.None)
	s.now += 60_000
	st := run("a", 2)
	s.BeginStatement(s.index+1, s.now, "x", st)
	s.EndStatementWith(s.index+1, s.now, "x", st.Epoch, StatementEnd{Dated: true, LongestLease: week})
	if got := s.byName["x"].trust.lostUntil - s.now; got != week*1000 {
		t.Errorf("in doubt for %d ms, want a week", got)
	}
}
