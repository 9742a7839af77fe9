package iscdhcp

import (
	"os"
	"strings"
	"testing"
	"time"

	"github.com/leasehold/leasehold/internal/test/errtest"
)

// pairBlock is an active block of a failover pair, with the option 82 that this server got at cltt. The other arguments are minutes and seconds
// after 12:00. tstp and tsfp are given as the starts of the grants that they belong to.
func pairBlock(starts, cltt, tstp, tsfp string, answered bool) string {
	rest := client4 + ` option agent.circuit-id "own"; cltt 6 2026/12/26 12:` + cltt + "; tstp 6 2026/12/26 15:" + tstp + "; tsfp 6 2026/12/26 15:" + tsfp + ";"
	if answered {
		rest += " atsfp 6 2026/12/26 15:" + tsfp + ";"
	}
	return leaseBlock("12:"+starts, "14:"+starts, "active", rest)
}

// expectGrant checks the time of the lease's transaction, and whether it was sent with this server's option 82.
func (f follower4) expectGrant(what, transaction string, own bool) {
	f.t.Helper()
	if got := f.leases()["192.0.2.7"]; !strings.HasPrefix(got, "12:"+transaction) || strings.Contains(got, "own") != own {
		f.t.Errorf("%s: %s, want 12:%s and option 82 %v", what, got, transaction, own)
	}
}

func TestAPartnersUpdateWithAnEarlierTime(t *testing.T) {
	var (
		granted      = pairBlock("20:00", "20:00", "20:00", "00:00", false)
		acknowledged = pairBlock("20:00", "20:00", "20:00", "20:00", true)
		update       = pairBlock("10:00", "20:00", "20:00", "10:00", true)
		thenAnswered = pairBlock("10:00", "20:00", "20:00", "20:00", true)
		nextUpdate   = pairBlock("11:00", "20:00", "20:00", "11:00", true)
		ownRenewal   = pairBlock("12:00", "12:00", "12:00", "11:00", false)
	)
	for name, tc := range map[string]struct {
		blocks           []string
		now, transaction string
		own              bool
	}{
		"this clock was ahead":            {[]string{granted, acknowledged, update, nextUpdate}, "11:00", "10:59", false},
		"and the client returns":          {[]string{granted, acknowledged, update, ownRenewal}, "12:00", "12:00", true},
		"the partner's clock is behind":   {[]string{granted, acknowledged, update}, "30:00", "09:59", false},
		"dhcpd has rewritten its file":    {[]string{update}, "30:00", "09:59", false},
		"a late update":                   {[]string{granted, update}, "30:00", "20:00", true},
		"a late update, and the answer":   {[]string{granted, update, thenAnswered}, "30:00", "20:00", true},
		"a late update in a new file":     {[]string{thenAnswered}, "30:00", "20:00", true},
		"a renewal after a late update":   {[]string{granted, update, nextUpdate}, "30:00", "10:59", false},
		"both granted while it was ahead": {[]string{granted, update, thenAnswered}, "11:00", "09:59", false},
	} {
		t.Run(name, func(t *testing.T) {
			f := follow4(t, head, "", at4("12:"+tc.now))
			for _, block := range tc.blocks {
				errtest.Must(t, f.write(block, os.O_APPEND))
			}
			f.expectGrant("followed", tc.transaction, tc.own)
			f.follower.sink, f.resyncDue = &fastSink{f.sink, 20 * time.Minute}, true
			errtest.Must(t, f.write("", os.O_APPEND))
			if got := f.leases()["192.0.2.7"]; got == "" || strings.Contains(got, "own") != tc.own {
				t.Errorf("in a resync after cltt has passed: %s", got)
			}
			follow4(t, head+strings.Join(tc.blocks, ""), "", at4("12:"+tc.now)).expectGrant("a new agent", tc.transaction, tc.own)
		})
	}
}

func TestAReleaseAfterTheClockWasSetBack(t *testing.T) {
	f := follow4(t, head+leaseBlock("12:20:00", "14:20:00", "active", client4+" cltt 6 2026/12/26 12:20:00;"), "", at4("12:10:00"))
	errtest.Must(t, f.write(leaseBlock("12:20:00", "12:10:00", "released", client4+" cltt 6 2026/12/26 12:20:00;"), os.O_APPEND))
	if len(f.ends()) != 1 {
		t.Errorf("ends %v, want the release", f.ends())
	}
}

func TestAGrantInTheFuturePromisesOnlyItsLength(t *testing.T) {
	granted, update := pairBlock("50:00", "50:00", "50:00", "50:00", true), pairBlock("10:00", "50:00", "50:00", "10:00", true)
	follow4(t, head+granted+update, "", at4("12:11:00")).expectGrant("two hours from now", "09:59+7263 ", false)
}
