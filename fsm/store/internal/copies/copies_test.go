package copies_test

import (
	"fmt"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
	"github.com/google/go-cmp/cmp/cmpopts"

	"github.com/leasehold/leasehold/fsm/binding"
	"github.com/leasehold/leasehold/fsm/store/internal/copies"
	"github.com/leasehold/leasehold/fsm/store/internal/record"
	"github.com/leasehold/leasehold/internal/test/errtest"
)

// The tests in this file are the examples of DESIGN.md. Package histories tests the same rules on random histories, through the store.

// pair simulates two servers, A and B, and holds their facts about one address.
type pair struct {
	facts     copies.Facts
	reporters map[byte]*copies.Reporter
	granted   map[string]copies.Time // when each lease was granted; the key is client and port, such as "1P"
	now       copies.Time
	ipv4      bool
	isApart   bool
}

func newPair(ipv4 bool) *pair {
	p := &pair{reporters: map[byte]*copies.Reporter{}, granted: map[string]copies.Time{}, now: 1_800_000_000_000, ipv4: ipv4}
	for _, name := range []byte("AB") {
		p.reporters[name] = &copies.Reporter{Server: &copies.Server{Source: 1, Agent: string(name), Runs: true, HasPartner: true}}
	}
	return p
}

func (p *pair) Named(_ uint16, agent []byte) *copies.Server {
	if len(agent) != 1 || p.reporters[agent[0]] == nil {
		return nil
	}
	return p.reporters[agent[0]].Server
}

// play applies steps that are ten seconds apart, and returns the last answer. After each step, both agents check their servers. Examples of steps:
//
//	A+1P    server A has a lease of client 1 at port P
//	A<1P    the same, but the clock of A is a day behind
//	A-1     A reports that client 1 has released its lease
//	Ax1     A reports that it has deleted the lease of client 1
//	A!      A reports a decline that names no client
//	A=1P    A lists the lease of client 1 at port P after a restore
//	apart   the servers lose contact
//	healed  the servers have contact again
func (p *pair) play(steps string) (a copies.Answer) {
	for step := range strings.FieldsSeq(steps) {
		p.now += 10_000
		if step == "apart" || step == "healed" {
			p.isApart = step == "apart"
		} else {
			p.report(*p.reporters[step[0]], step[1], step[2:])
		}
		p.now += 1000
		for _, by := range p.reporters {
			if by.Server.Looked, by.Server.PartnersLooked, by.Server.Complete = p.now, p.now, p.now; p.isApart {
				by.Server.Apart = p.now
			}
		}
		a = p.facts.Derive(p.ipv4, p.now)
	}
	return a
}

func (p *pair) report(by copies.Reporter, verb byte, lease string) {
	x := copies.Fact{DUID: []byte(lease[:min(len(lease), 1)])}
	if reason, isEnd := map[byte]binding.State{'-': binding.Released, 'x': binding.Deleted, '!': binding.Declined}[verb]; isEnd {
		x.Reason, x.EndAt = reason, p.now
		p.facts.NoteEnd(&by, &x, p.now)
		return
	}
	if p.granted[lease] == 0 {
		p.granted[lease] = p.now
	}
	if verb == '=' {
		by.IsListing, by.Memory = true, 2
	}
	x.Valid, x.LastTransaction, x.Stamp, x.Port, x.HasPort = 3600, p.granted[lease], uint32(p.granted[lease]/1000), []byte(lease[1:]), true
	if verb == '<' {
		x.LastTransaction, x.Stamp = p.now, uint32(p.now/1000)-86_400
	}
	p.facts.NoteLease(&by, &x, p.ipv4, p.now)
}

func (p *pair) describe(a copies.Answer) string {
	text := "none"
	if a.Owner != nil {
		text = string(a.Owner.DUID) + string(a.Port.Port)
	} else if p.facts.Concern() == copies.Withheld {
		text = "silent"
	}
	for _, x := range p.facts {
		if x.Conflict != 0 {
			return text + ", warning"
		}
	}
	return text
}

func TestExamples(t *testing.T) {
	for _, tc := range []struct{ steps, ipv6, ipv4 string }{
		{"A+1P B+1P A-1", "none", "silent"},
		{"A+1P B+1P A-1 B-1", "none", "none"},
		{"A+1P B+1P Ax1", "1P", "1P"},
		{"A+1P B+1P A+1Q Ax1", "1Q", "1Q"},
		{"A+1P B+1P Ax1 Bx1", "none", "none"},
		{"A+1P B+1P apart Ax1 A+2P B=1P", "2P", "2P"},
		{"apart A+1P B+2Q", "2Q, warning", "2Q, warning"},
		{"apart A+1P B+2Q B-2", "1P", "1P"},
		{"apart A+1P B+2Q healed A+2Q A-2 B-2", "1P", "silent, warning"},
		{"apart A+1P B+2Q healed Ax1 Bx2", "2Q, warning", "silent, warning"},
		{"A+1P B+1P A+1Q B+1Q A=1P B=1P", "1Q", "1Q"},
		{"A+1P B+1P A-1 B-1 A+2Q B+2Q A=1P B=1P", "2Q", "2Q"},
		{"A+1P Ax1 apart", "none", "none"},
		{"A+1P B+1P B!", "none", "silent"},
		{"A+1P B+1P apart B!", "none", "silent"},
		// In the next case, the decline may have come from server A, for another client that the agent of A has not reported.
		{"apart B+1P healed B!", "1P", "silent, warning"},
	} {
		for ipv4, want := range map[bool]string{false: tc.ipv6, true: tc.ipv4} {
			p := newPair(ipv4)
			if got := p.describe(p.play(tc.steps)); got != want {
				t.Errorf("%s, IPv4 %v: %s, want %s", tc.steps, ipv4, got, want)
			}
		}
	}
}

func TestDeletionEndsTheCopyOfARetiredSource(t *testing.T) {
	for runs, want := range map[bool]string{false: "none", true: "1P"} {
		p := newPair(true)
		*p.reporters['A'].Server, p.reporters['B'].Server.HasPartner = copies.Server{Source: 2, Agent: "A", Runs: runs}, false
		if got := p.describe(p.play("A+1P B+1P Bx1")); !strings.HasPrefix(got, want) {
			t.Errorf("an agent runs for the former source: %v. The answer is %s, want %s", runs, got, want)
		}
	}
}

func TestRenewalInTheSecondOfAMoveDoesNotUndoIt(t *testing.T) {
	p := newPair(false)
	p.play("A+1Q B+1Q A+1P")
	p.granted["1Q"] = p.granted["1P"] + 500 // the renewal is in the second of the move, and only B reports it below
	if got := p.describe(p.play("B+1Q")); got != "1P" {
		t.Errorf("the answer is %s, want 1P", got)
	}
}

func TestRenewalOfARestoredCopyKeepsTheLaterPort(t *testing.T) {
	for _, isRenewedBefore := range []bool{false, true} {
		p := newPair(true)
		p.play("A+1P B+1P")
		backup := p.granted["1P"]
		if isRenewedBefore {
			delete(p.granted, "1P")
			p.play("A+1P B+1P")
		}
		p.play("A+1Q B+1Q")
		p.granted["1P"] = backup
		p.play("A=1P B=1P")
		delete(p.granted, "1P")
		if got := p.describe(p.play("A+1P B+1P")); got != "1Q" {
			t.Errorf("renewed between backup and move: %v. The answer is %s, want 1Q", isRenewedBefore, got)
		}
	}
}

func TestFactsGoWhenTheirLeasesHaveRunOut(t *testing.T) {
	p := newPair(true)
	p.play("apart A+1P B+2Q healed A+2Q A-2 B-2")
	for len(p.facts) > 0 {
		p.facts.Derive(true, p.now)
		next := p.facts.Prune(copies.Answer{}, p.now, nil)
		if len(p.facts) > 0 && (next <= p.now || next > p.granted["2Q"]+3600_000) {
			t.Fatalf("%d facts are due in %v", len(p.facts), next.Sub(p.now))
		}
		p.now = next
		for _, by := range p.reporters {
			by.Server.Complete = next
		}
	}
}

func TestAnAddressHasBoundedFacts(t *testing.T) {
	for name, isReleased := range map[string]bool{"clients that release": true, "clients that are overwritten in a split": false} {
		p, isInDoubt := newPair(true), false
		p.play("apart")
		for client := range byte(90) {
			steps := fmt.Sprintf("A+%cP", '!'+client)
			if isReleased {
				steps += fmt.Sprintf(" A-%c", '!'+client)
			}
			p.facts.Prune(p.play(steps), p.now, func(*copies.Fact) { isInDoubt = true })
		}
		if want := map[bool]int{true: 16, false: 80}[isReleased]; len(p.facts) != want || isInDoubt == isReleased {
			t.Errorf("%s: %d facts, want %d; in doubt: %v", name, len(p.facts), want, isInDoubt)
		}
	}
}

func TestLargeRelayChainsAreCountedOnce(t *testing.T) {
	p, port := newPair(false), strings.Repeat("P", 2*binding.MaxChain)
	p.facts.Prune(p.play("A+1"+port+" B+1"+port+" Ax1"), p.now, func(*copies.Fact) { t.Error("a fact is lost") })
	if len(p.facts) != 2 {
		t.Errorf("%d facts, want those of both servers", len(p.facts))
	}
}

func TestOctets(t *testing.T) {
	p := newPair(false)
	p.play("A+1P B+1P Ax1")
	p.facts[0].Delay = 0x0102
	got := new(copies.Codec).Append(nil, p.facts)
	const want = "0101010000000204000002010000000000000000100e00000ad2496b0000000000000000a0dce385e36800e0d702e0d7029fdce385e3689fdce385e368024102310005050502500302010000000000030000000000000000000000100e00000ad2496b0000000000000000a0dce385e36800f0ab019fdce385e3689fdce385e3689fdce385e3680242030505050507"
	if fmt.Sprintf("%x", got) != want {
		t.Errorf("octets %x, want %s", got, want)
	}
	read, err := new(copies.Codec).Read(nil, got, p)
	errtest.Must(t, err)
	if diff := cmp.Diff(p.facts, read, cmpopts.EquateEmpty(), cmpopts.IgnoreUnexported(copies.Fact{})); diff != "" {
		t.Errorf("(-written +read):\n%s", diff)
	}
}

func FuzzRead(f *testing.F) {
	p := newPair(true)
	p.play("apart A+1P B+2Q healed A+2Q A-2")
	f.Add(new(copies.Codec).Append(nil, p.facts))
	f.Fuzz(func(t *testing.T, octets []byte) {
		all, err := new(copies.Codec).Read(nil, octets, p)
		if err != nil {
			return
		}
		for i := range all {
			_ = all[i].Validate(&record.Address{Bits: record.IPv4Bits})
		}
		all.Prune(all.Derive(true, p.now), p.now, func(*copies.Fact) {})
		if again := new(copies.Codec).Append(nil, all); len(again) > copies.MostOctets && len(all) > 1 {
			t.Errorf("%d octets are kept", len(again))
		}
	})
}

// A has granted a lease with a clock that was behind. The pair then overwrites it with the older copy of B, which has the later stamp.
func TestOlderCopyDoesNotReplaceALease(t *testing.T) {
	for _, steps := range []string{"apart B+1P A<1P healed A+1P", "apart A<1P B+1P A<1Q healed A+1P", "apart B+1P A<1P A-1 A<2P healed A+1P"} {
		p := newPair(false)
		if a := p.play(steps); a.Version.Stamp == uint32(p.granted["1P"]/1000) || a.Port != a.Version {
			t.Errorf("%s: the answer is the older copy: %s", steps, p.describe(a))
		}
	}
}
