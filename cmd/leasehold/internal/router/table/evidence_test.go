package table

import (
	"testing"
	"time"

	"github.com/leasehold/leasehold/protocol/requestor"
)

// spoke dates a client: its last transaction was so many seconds before the answer.
func spoke(ago uint32, c *requestor.Client) *requestor.Client {
	c.HasBaseTime, c.BaseTime, c.LastTransaction = true, 1_000_000, ago
	return c
}

func TestOnlyNewerEvidenceRemoves(t *testing.T) {
	const toA, toB = "2001:db8:1::1 fe80::a", "2001:db8:1::1 fe80::b"
	older, newer := spoke(11, client("x", "", 60, toB)), spoke(9, client("x", "", 60, toB))
	partners := spoke(0, client("x", "", 60, "2001:db8:1::2 fe80::b"))
	former := spoke(11, client("b", p1, 60, toB))
	for name, c := range map[string]struct {
		answer, changes []*requestor.Client
		want            []string
	}{
		"an empty answer":                  {want: []string{"kept: " + whyEmpty}},
		"an old answer":                    {answer: []*requestor.Client{older}, want: []string{"kept: " + whyOlder}},
		"only the partner's clients":       {answer: []*requestor.Client{partners}, want: []string{"kept: " + whyOlder}},
		"a backup's version has run out":   {changes: []*requestor.Client{spoke(50, client("a", p1, 0, toA))}, want: []string{"kept: " + whyEmpty}},
		"a newer answer":                   {answer: []*requestor.Client{older, newer}, want: []string{"remove " + p1}},
		"the DHCP server's own answer":     {answer: []*requestor.Client{client("x", "", 60, toB)}, want: []string{"remove " + p1}},
		"the last customer has released":   {changes: []*requestor.Client{spoke(0, client("a", p1, 0, toA))}, want: []string{"remove " + p1}},
		"a former customer has released":   {changes: []*requestor.Client{spoke(0, client("b", p1, 0, toB))}, want: []string{"kept: " + whyEmpty}},
		"the former customer, of a backup": {answer: []*requestor.Client{former}, want: []string{"kept: " + whyOlder}},
		"the same in a newer answer":       {answer: []*requestor.Client{former, newer}, want: []string{"change " + p1 + " fe80::b 2"}},
		"a change that seems older":        {[]*requestor.Client{former}, []*requestor.Client{former}, []string{"change " + p1 + " fe80::b 2"}},
		"an end, and a next customer who seems older": {[]*requestor.Client{spoke(30, client("b", p1, 60, toB))},
			[]*requestor.Client{spoke(10, client("a", p1, 0, toA))}, []string{"change " + p1 + " fe80::b 2"}},
		"an older renewal": {answer: []*requestor.Client{spoke(50, client("a", p1, 10, toA))}},
	} {
		r := newRig(t, Config{}, usual()[1:2])
		r.apply(link1, spoke(10, client("a", p1, 60, toA)))
		r.plan()
		link := r.BeginRound()[0]
		r.Asking(link)
		r.apply(link1, c.answer...)
		r.Answered(link)
		for _, change := range c.changes {
			r.ApplyChange(change)
		}
		r.apply(link1, c.answer...) // a round asks again before it removes a route
		r.EndRound(true, epoch())
		r.Expire(expiryTime(59, epoch()))
		r.want(name, c.want...)
		if r.Expire(expiryTime(61, epoch())); len(r.Leases()) > 0 {
			t.Errorf("%s: the lease outlives its end", name)
		}
	}
}

// A cluster is restored, and its agents stay away. It has the lease p2, and lacks p1, which ends first.
func TestUnconfirmedLeaseStaysWhileOthersAreOverdue(t *testing.T) {
	const toA, toB = "2001:db8:1::1 fe80::a", "2001:db8:1::1 fe80::b"
	overdue, running := spoke(100, client("b", p2, 60, toB)), spoke(20, client("b", p2, 40, toB))
	for name, c := range map[string]struct {
		answer []*requestor.Client
		grace  time.Duration
		want   string
	}{
		"p2 is overdue":          {[]*requestor.Client{overdue}, time.Hour, "kept: " + whyOlder},
		"the grace time is over": {[]*requestor.Client{overdue}, time.Second, "remove " + p1},
		"p2 is not overdue":      {[]*requestor.Client{running}, time.Hour, "remove " + p1},
		"p1 is confirmed":        {[]*requestor.Client{overdue, spoke(10, client("a", p1, 5, toA))}, time.Hour, "remove " + p1},
	} {
		r := newRig(t, Config{Grace: c.grace}, usual()[1:2])
		r.apply(link1, spoke(10, client("a", p1, 5, toA)), running)
		r.plan()
		r.round(true, map[string][]*requestor.Client{link1: c.answer})
		if n := r.Expire(expiryTime(10, epoch())); n != 0 {
			t.Errorf("%s: %d leases count as unanswered", name, n)
		}
		r.want(name, c.want)
	}
}

func TestUnconfirmedLeaseGoesWhenNoOtherIsOverdue(t *testing.T) {
	const toA, toB = "2001:db8:1::1 fe80::a", "2001:db8:1::1 fe80::b"
	r, now := newRig(t, Config{Grace: time.Hour}, usual()[1:2]), expiryTime(10, epoch())
	overdue := spoke(100, client("b", p2, 60, toB))
	r.apply(link1, spoke(50, client("a", p1, 1, toA)), spoke(20, client("b", p2, 40, toB)))
	r.apply(link1, spoke(50, client("a", p1, 5, toA)), overdue)
	r.plan()
	r.round(true, map[string][]*requestor.Client{link1: {overdue}})
	if r.Expire(now); r.Overdue() != 2 || r.HasEnded(now) {
		t.Fatalf("%d leases are overdue, want 2, and no round", r.Overdue())
	}
	r.want("p2 is overdue", "kept: "+whyOlder)
	if r.apply(subscription, spoke(0, client("b", p2, 0, toB))); !r.HasEnded(now) {
		t.Error("no round is due after the end of p2")
	}
	if r.Expire(now); len(r.Leases()) > 0 || r.HasEnded(now) {
		t.Errorf("%d leases stay, or another round is due", len(r.Leases()))
	}
}

func TestChangeOfABackupTakesNoPrefix(t *testing.T) {
	r := newRig(t, Config{}, usual())
	r.apply(link1, spoke(10, client("a", p1, 60, "2001:db8:1::1 fe80::a")))
	r.plan()
	r.apply(subscription, spoke(100, client("b", p1, 60, "2001:db8:2::1 fe80::b")), spoke(100, client("c", p1, 60, "2001:db8:9::1 fe80::c")))
	r.want("overdue leases of former customers", "kept: "+whyOlder)
	r.apply(subscription, spoke(100, client("a", p1, 0, "2001:db8:1::1 fe80::a")))
	r.want("the end of an older version")
}
