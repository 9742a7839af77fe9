package merge

import (
	"fmt"
	"testing"
	"time"

	"github.com/leasehold/leasehold/feed/kea/internal/input"
)

var (
	journalOnly = input.Roles{Journal: true}
	listerOnly  = input.Roles{Lister: true}
	bothRoles   = input.Roles{Journal: true, Lister: true}
	pushesOnly  = input.Roles{Pusher: true}
)

// step does one thing to a Merge, and describes its decision.
type step func(*Merge) string

var roleNames = [...]string{Nobody: "nobody", Journal: "journal", Lister: "lister"}

func begin(from Role, b input.Begin, pair Pair) step {
	return func(m *Merge) string {
		p := m.PlanResync(from, &b, pair)
		text := fmt.Sprint("memory ", p.Memory)
		for _, flag := range []struct {
			name string
			set  bool
		}{{"new", p.NewMemory}, {"begin", p.Begin}, {"compare", p.CompareTimes}, {"open", m.BeginResync(p)}} {
			if flag.set {
				text += " " + flag.name
			}
		}
		return text
	}
}

func end(from Role) step {
	return func(m *Merge) string {
		ended, next := m.EndResync(from)
		return fmt.Sprintf("ended %v, next %s", ended, roleNames[next])
	}
}

func onSchedule(paired bool) step {
	return func(m *Merge) string { return roleNames[m.ResyncOnSchedule(paired)] }
}

func change(m *Merge) string { return fmt.Sprint(m.AcceptChange(new(leaseRow('a', someCLTT)), 0)) }

func loss(second int64, lost uint64, stalled bool) step {
	return func(m *Merge) string {
		isNew, due, wait := m.ResyncAfterLoss(time.Unix(someCLTT+second, 0), lost, stalled)
		return fmt.Sprint(isNew, " ", roleNames[due], " ", wait)
	}
}

func olderLease(second int64) step {
	return func(m *Merge) string { return roleNames[m.ResyncForOlderLease(time.Unix(someCLTT+second, 0))] }
}

func TestWhichResyncCountsAndWhenOneIsDue(t *testing.T) {
	type row struct {
		do   step
		want string
	}
	first := input.Begin{Memory: 1}
	for name, tc := range map[string]struct {
		roles input.Roles
		rows  []row
	}{
		"a journal alone ends its resyncs": {journalOnly, []row{
			{begin(Journal, first, Pair{}), "memory 1 new begin open"}, {end(Journal), "ended true, next nobody"},
			{begin(Journal, first, Pair{}), "memory 1 begin open"}}},
		"a list completes the journal": {bothRoles, []row{
			{begin(Journal, first, Pair{SpareMemory: 9}), "memory 9 compare"}, {end(Journal), "ended false, next lister"},
			{begin(Lister, first, Pair{}), "memory 1 new begin open"}, {begin(Journal, first, Pair{SpareMemory: 8}), "memory 8"}, {end(Lister), "ended true, next nobody"},
			{begin(Journal, input.Begin{Followed: true}, Pair{SpareMemory: 7}), "memory 1 compare"},
			{begin(Journal, first, Pair{SpareMemory: 6}), "memory 6 compare"},
			{begin(Journal, input.Begin{Followed: true}, Pair{SpareMemory: 5}), "memory 5 compare"}}},
		"a partial resync never ends": {journalOnly, []row{
			{begin(Journal, input.Begin{Memory: 1, Partial: true}, Pair{}), "memory 1 new begin"}, {end(Journal), "ended false, next nobody"},
			{begin(Journal, input.Begin{Memory: 1, Partial: true}, Pair{}), "memory 1"}}},
		"an SQL database keeps its memory": {listerOnly, []row{
			{begin(Lister, input.Begin{Memory: 1, SQL: true}, Pair{}), "memory 1 new begin open"},
			{begin(Lister, input.Begin{SQL: true}, Pair{}), "memory 0 begin open"}}},
		"both servers of a cut pair push": {listerOnly, []row{
			{begin(Lister, first, Pair{BothPush: true, SpareMemory: 9}), "memory 9 new begin open"},
			{begin(Lister, first, Pair{BothPush: true, Informed: true, SpareMemory: 8}), "memory 1 new begin open"}}},
		"the schedule skips the idle journal of a pair": {journalOnly, []row{
			{onSchedule(false), "journal"}, {onSchedule(true), "nobody"}, {change, "true"}, {onSchedule(true), "journal"}, {onSchedule(true), "nobody"}}},
		"the schedule requests a list":        {bothRoles, []row{{onSchedule(true), "lister"}}},
		"a lister alone has its own schedule": {listerOnly, []row{{onSchedule(false), "nobody"}}},
		"a list repairs lost pushes, but not often": {listerOnly, []row{
			{loss(0, 0, false), "false nobody 0s"}, {loss(0, 1, true), "false nobody 0s"}, {loss(0, 1, false), "true lister 0s"},
			{loss(5, 1, false), "false nobody 0s"}, {loss(5, 2, false), "false nobody 10s"}, {loss(15, 3, false), "true lister 0s"}}},
		"a journal needs no repair":     {bothRoles, []row{{loss(0, 1, false), "true nobody 0s"}}},
		"pushes alone have no repair":   {pushesOnly, []row{{loss(0, 1, false), "true nobody 0s"}, {olderLease(0), "nobody"}}},
		"an older lease, once a minute": {journalOnly, []row{{olderLease(0), "journal"}, {olderLease(60), "nobody"}, {olderLease(61), "journal"}}},
	} {
		t.Run(name, func(t *testing.T) {
			m := New(tc.roles)
			for i, r := range tc.rows {
				if got := r.do(m); got != r.want {
					t.Fatalf("step %d: %q, want %q", i, got, r.want)
				}
			}
		})
	}
}
