package querylog

import (
	"net/netip"
	"testing"
	"time"

	"github.com/leasehold/leasehold/protocol/dhcpv6"
)

func address(i int) netip.Addr {
	return netip.AddrFrom16([16]byte{0x20, 1, 0xd, 0xb8, 13: byte(i >> 16), 14: byte(i >> 8), 15: byte(i)})
}

func TestStrangersAndTrialsDisplaceNoRelay(t *testing.T) {
	l := New()
	answered := Outcome{Kind: Bulk, End: Complete}
	for i := range MaxRequestors + 10 {
		l.Add(From{Address: address(i)}, &answered)
	}
	for i := range 10 * MaxStrangers {
		l.Add(From{Address: address(i), Stranger: true}, &Outcome{Kind: UDP, End: Refused})
		l.Add(From{Address: address(i)}, &Outcome{Kind: Bulk, Trial: true, End: Complete})
	}
	records := l.Records(false)
	if len(records) != MaxRequestors+2*MaxStrangers {
		t.Fatalf("%d records", len(records))
	}
	if oldest := records[MaxRequestors-1]; oldest.Address != address(10) || oldest.Stranger || len(oldest.Outcomes) != 1 {
		t.Errorf("the oldest relay is %+v", oldest)
	}
}

func TestRepeatsAreFoldedAndARareOutcomeStays(t *testing.T) {
	l, from, begin := New(), From{Address: address(1)}, time.Now()
	for i := range 3 {
		l.Add(from, &Outcome{Kind: Bulk, Type: dhcpv6.QueryByClientID, Value: []byte{byte(i)}, End: Refused, Last: begin.Add(time.Duration(i))})
	}
	for i := range 100 {
		l.Add(from, &Outcome{Kind: Bulk, Type: dhcpv6.QueryByLinkAddress, Link: address(i), End: Complete, Leases: 1})
	}
	all := l.Records(false)[0].Outcomes
	if len(all) != MaxOutcomes || all[0].Link != address(99) {
		t.Fatalf("%+v", all)
	}
	if o := all[MaxOutcomes-1]; o.Count != 3 || o.Value[0] != 2 || !o.First.Equal(begin) || !o.Last.Equal(begin.Add(2)) {
		t.Errorf("the refusals are %+v", o)
	}
	if brief := l.Records(true)[0].Outcomes; len(brief) != 2 {
		t.Errorf("in brief: %+v", brief)
	}
}

func TestAFloodAllocatesNothing(t *testing.T) {
	l, o, i := New(), &Outcome{Kind: UDP, End: Refused}, 0
	flood := func() {
		i++
		l.Add(From{Address: address(i), Stranger: true}, o)
		l.Add(From{Address: address(0)}, o)
	}
	for range 10 * MaxStrangers {
		flood()
	}
	if n := testing.AllocsPerRun(10000, flood); n != 0 {
		t.Errorf("%v allocations for two datagrams", n)
	}
}
