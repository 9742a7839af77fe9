package rules_test

import (
	"bytes"
	"net/netip"
	"testing"

	"pgregory.net/rapid"

	"github.com/leasehold/leasehold/fsm/binding"
	"github.com/leasehold/leasehold/fsm/internal/level"
	"github.com/leasehold/leasehold/fsm/store"
	"github.com/leasehold/leasehold/fsm/store/internal/record"
	"github.com/leasehold/leasehold/fsm/store/internal/storetest"
	"github.com/leasehold/leasehold/internal/proof"
)

var infoAddress = netip.MustParseAddr("192.0.2.7")

// infoReport is a report of infoAddress for the client with a MAC address that ends in mac, on the line with this remote-id; "" is without
// option 82.
func infoReport(mac byte, line string, at binding.Time) binding.Change {
	l := binding.Lease4{Address: infoAddress, HardwareType: 1, HardwareAddress: []byte{2, 0, 0, 0, 0, mac}}
	if line != "" {
		l.RelayAgentInfo = append([]byte{binding.SubOptionRemoteID, byte(len(line))}, line...)
	}
	return storetest.Grant4(l, at)
}

// lineOf returns the lines of "abc" by whose remote-id the store finds a lease.
func lineOf(s *storetest.Driver) (lines string) {
	v := s.View()
	defer v.Release()
	for _, line := range "abc" {
		if v.Select(binding.Query{Family: binding.IPv4, By: binding.ByRemoteID, Value: []byte{byte(line)}}).Next(new(binding.Client)) {
			lines += string(line)
		}
	}
	return lines
}

func TestOption82OutlastsReportsWithoutIt(t *testing.T) {
	type step struct {
		now, at int // seconds
		source  string
		mac     byte
		line    string // "-": a release
	}
	for name, c := range map[string]struct {
		steps []step
		want  string
	}{
		"a renewal by unicast":                     {[]step{{0, 0, "x", 1, "a"}, {500, 500, "x", 1, ""}, {1200, 1200, "x", 1, ""}}, "a"},
		"a move to another port":                   {[]step{{0, 0, "x", 1, "a"}, {500, 500, "x", 1, "b"}}, "b"},
		"another client":                           {[]step{{0, 0, "x", 1, "a"}, {500, 500, "x", 2, ""}}, ""},
		"after a release":                          {[]step{{0, 0, "x", 1, "a"}, {5, 5, "x", 1, "-"}, {9, 9, "x", 1, ""}}, ""},
		"after it has run out":                     {[]step{{0, 0, "x", 1, "a"}, {1100, 1100, "x", 1, ""}}, ""},
		"a renewal that is reported late":          {[]step{{0, 0, "x", 1, "a"}, {1100, 500, "x", 1, ""}}, "a"},
		"the partner reports later":                {[]step{{0, 0, "x", 1, "a"}, {2, 2, "y", 1, ""}}, "a"},
		"the partner reports first":                {[]step{{2, 2, "y", 1, ""}, {3, 0, "x", 1, "a"}}, "a"},
		"the partner reports a move first":         {[]step{{0, 0, "x", 1, "a"}, {502, 502, "y", 1, ""}, {503, 500, "x", 1, "b"}}, "b"},
		"an older port does not replace a newer":   {[]step{{500, 500, "x", 1, "b"}, {600, 600, "x", 1, ""}, {601, 0, "y", 1, "a"}}, "b"},
		"a lease that ran out long ago gives none": {[]step{{5000, 5000, "y", 1, ""}, {5001, 0, "x", 1, "a"}}, ""},
	} {
		s := storetest.NewDriver()
		start := s.Now
		for _, x := range c.steps {
			s.Now = start + binding.Time(x.now)*1000
			s.Settle()
			change := infoReport(x.mac, x.line, start+binding.Time(x.at)*1000)
			if x.line == "-" {
				change.Event, change.Reason = binding.End, binding.Released
			}
			s.Send(x.source, 1, change)
		}
		if got := lineOf(s); got != c.want {
			t.Errorf("%s: found on the lines %q, want %q", name, got, c.want)
		}
	}
}

// TestTheNewestOption82WinsInAnyOrder has each transaction of a client reported by a source of its own.
func TestTheNewestOption82WinsInAnyOrder(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		s, want := storetest.NewDriver(), ""
		var reports []binding.Change
		for _, line := range rapid.SliceOfN(rapid.SampledFrom([]string{"", "", "a", "b", "c"}), 1, 8).Draw(t, "lines") {
			s.Now += 10_000
			if reports = append(reports, infoReport(1, line, s.Now)); line != "" {
				want = line
			}
		}
		for i, c := range rapid.Permutation(reports).Draw(t, "order") {
			s.Send(string(rune('k'+i)), 1, c)
			if again := s.Send(string(rune('k'+i)), 1, c); again.Changed > 0 {
				t.Fatalf("report %d changed the lease twice", i)
			}
		}
		if got := lineOf(s); got != want {
			t.Fatalf("found on the lines %q, want %q", got, want)
		}
	})
}

// A restored dhcpd sends old updates again. Its partner stores them over newer leases, and that one's agent keeps only their ends.
func TestRestoredPartnerBringsBackNoFormerPort(t *testing.T) {
	for _, isCopyFirst := range []bool{false, true} {
		s, a, b := storetest.NewPair()
		s.SetLevel(level.Max)
		former, copied := infoReport(1, "a", s.Now), infoReport(1, "", s.Now-1000)
		s.Send("x", b.Epoch, former)
		s.Now += 120_000
		s.Send("x", a.Epoch, infoReport(1, "b", s.Now))
		s.Now += 10_000
		b = storetest.Run(b.Agent, 10)
		copied.Binding.Valid += 121
		if isCopyFirst {
			s.Send("x", a.Epoch, copied)
		}
		s.State("x", b, former)
		s.Send("x", a.Epoch, copied)
		s.Send("x", b.Epoch, former)
		if got := lineOf(s); got != "b" {
			t.Errorf("copy first %v: the lease is on line %q, want b", isCopyFirst, got)
		}
	}
}

// While no agent runs, the clocks of a dhcpd pair are set back, and the address moves. Only the granting server lists the port.
func TestMoveAfterACorrectedClockHasItsPort(t *testing.T) {
	for _, client := range []byte{1, 2} {
		for _, lines := range [][2]string{{"b", ""}, {"", "b"}} {
			s, a, b := storetest.NewPair()
			s.SetLevel(level.Max)
			former, copied := infoReport(1, "a", s.Now), infoReport(1, "", s.Now)
			former.Binding.Stamp += 600
			copied.Binding.Stamp += 600
			s.Send("x", a.Epoch, former)
			s.Send("x", b.Epoch, copied)
			s.Now += 60_000
			moved := s.Now - 10_000
			s.State("x", storetest.Run(a.Agent, 10), infoReport(client, lines[0], moved))
			s.State("x", storetest.Run(b.Agent, 11), infoReport(client, lines[1], moved))
			if got := lineOf(s); got != "b" {
				t.Errorf("client %d is listed on the lines %q: the lease is on line %q, want b", client, lines, got)
			}
		}
	}
}

// The clock of b is always ahead, so its older lease has the newer stamp. A move in DHCPv4 stores no end that would show this.
func TestServerThatIsAlwaysAheadBringsBackNoFormerPort(t *testing.T) {
	s, a, b := storetest.NewPair()
	s.SetLevel(level.Max)
	former := infoReport(1, "a", s.Now)
	former.Binding.Stamp += 40
	s.Send("x", b.Epoch, former)
	s.Now += 20_000
	s.Send("x", a.Epoch, infoReport(1, "b", s.Now))
	s.Now += 60_000
	s.State("x", storetest.Run(b.Agent, 10), former)
	if got := lineOf(s); got != "b" {
		t.Errorf("the lease is on line %q, want b", got)
	}
}

// While one agent is away, the other server is wiped, and a power cut brings back its lease of the customer before.
func TestEarlierCustomerFollowsNoWipedLease(t *testing.T) {
	s, a, b := storetest.NewPair()
	s.SetLevel(level.Max)
	before := infoReport(1, "a", s.Now)
	s.Send("x", a.Epoch, before)
	s.Send("x", b.Epoch, before)
	s.Now += 50_000
	inUse := infoReport(2, "b", s.Now)
	s.Send("x", b.Epoch, inUse)
	s.Now += 3000
	s.Send("x", b.Epoch, s.EndOf(inUse, binding.Deleted))
	s.Now += 15_000
	s.State("x", storetest.Run(b.Agent, 10), before)
	knownCase(t, lineOf(s) != "a", "the customer before stays away")
}

// A lease that was listed without an age must not pass its time on, or later moves look older than it.
func TestRenewalCorrectsALeaseWithoutAnAge(t *testing.T) {
	s, a, b := storetest.NewPair()
	s.SetLevel(level.Max)
	undated := infoReport(1, "a", s.Now)
	undated.Binding.Stamp -= 160
	s.State("x", a, undated)
	s.Now++
	s.Send("x", b.Epoch, infoReport(1, "", s.Now-40_000))
	s.Send("x", a.Epoch, infoReport(1, "b", s.Now-10_000))
	if got := lineOf(s); got != "b" {
		t.Errorf("the lease is on line %q, want b", got)
	}
}

// A clock has dated a short first lease ahead. So its renewal looks older, although both servers have only that.
func TestLeaseLastsAsLongAsItsServersSay(t *testing.T) {
	s, a, b := storetest.NewPair()
	s.SetLevel(level.Max)
	first, renewed, copied := infoReport(1, "a", s.Now), infoReport(1, "a", s.Now-55_000), infoReport(1, "", s.Now-56_000)
	first.Binding.Valid, renewed.Binding.Valid, copied.Binding.Valid = 120, 240, 241
	s.Send("x", a.Epoch, renewed)
	s.Send("x", b.Epoch, first, copied)
	for range 150 {
		s.LookAfter(1000, a.Agent, b.Agent)
		v, c := s.View(), binding.Client{}
		found := v.Select(binding.Query{Family: binding.IPv4, By: binding.ByRemoteID, Value: []byte("a")}).Next(&c)
		v.Release()
		if !found || binding.Remaining(c.Entries[0].Valid, c.Entries[0].LastTransaction, s.Now+1500) == 0 {
			t.Fatalf("after %d ms, readers lose the lease before the next tick", s.Now-first.Binding.LastTransaction)
		}
	}
	s.WantLeases(t, "the first lease has run out", 1)
	s.LookAfter(45_000, a.Agent, b.Agent)
	s.WantLeases(t, "the renewal has run out", 0)
}

func TestAbsentAgentDoesNotProlongAShortenedLease(t *testing.T) {
	s, a, b := storetest.NewPair()
	s.SetLevel(level.Max)
	s.Send("x", a.Epoch, infoReport(1, "a", s.Now))
	s.Send("x", b.Epoch, infoReport(1, "a", s.Now))
	s.LookAfter(10_000, a.Agent, b.Agent)
	shortened := infoReport(1, "a", s.Now)
	shortened.Binding.Valid = 60
	s.Send("x", a.Epoch, shortened)
	s.LookAfter(70_000, a.Agent)
	s.State("x", storetest.Run(b.Agent, 9), storetest.PairPool())
	s.LookAfter(5000, a.Agent, b.Agent)
	s.WantLeases(t, "the shorter lease has run out at both servers", 0)
}

// A dhcpd has booted with a dead battery, and lists its copy without an age. Its partner's agent then sends what it has held back.
func TestLeaseWithoutAgeGivesWayAfterItHasGotOption82(t *testing.T) {
	s, a, b := storetest.NewPair(storetest.PairPool())
	s.SetLevel(level.Max)
	grant := func(client byte, port string, ago binding.Time) binding.Change {
		l := binding.Lease4{Address: netip.MustParseAddr(storetest.PairAddress), HardwareType: 1, HardwareAddress: []byte{client}, RelayAgentInfo: []byte(port)}
		return storetest.Grant4(l, s.Now-ago)
	}
	s.Now += 200_000
	own, listed, next := grant(1, "\x01\x01a", 131_000), grant(1, "", 130_000), grant(2, "\x01\x01b", 60_000)
	listed.Binding.LastTransaction = s.Now
	b.Memory += 10
	s.Unsettled("x", b, storetest.PairPool(), listed)
	s.Now += 100
	s.Send("x", a.Epoch, own)
	s.Send("x", a.Epoch, next)
	v := s.View()
	defer v.Release()
	var c binding.Client
	if !v.Select(binding.Query{By: binding.ByAddress, Key: next.Binding.Key()}).Next(&c) || !bytes.Equal(c.DUID, next.Binding.DUID) {
		t.Errorf("the address has the client %x, want the next one", c.DUID)
	}
}

// A client moves while server a is down. Server b drops that lease because its clock jumps, and then fetches the old one from a.
func TestCopyFromTheReturningPartnerBringsNoFormerPort(t *testing.T) {
	for _, ahead := range []binding.Time{0, 90_000} {
		s, a, b := storetest.NewPair(storetest.PairPool())
		s.SetLevel(level.Max)
		grant := func(port string) binding.Change {
			l := binding.Lease4{Address: netip.MustParseAddr(storetest.PairAddress), HardwareType: 1, HardwareAddress: []byte{1}, RelayAgentInfo: []byte(port)}
			return storetest.Grant4(l, s.Now)
		}
		first := grant("\x01\x01a")
		s.Send("x", a.Epoch, first)
		s.Send("x", b.Epoch, first)
		s.LookAfter(90_000, "b")
		moved := grant("\x01\x01b")
		s.Send("x", b.Epoch, moved)
		s.LookAfter(90_000, "b")
		listed := first
		listed.Binding.LastTransaction -= ahead
		s.State("x", a, storetest.PairPool(), listed)
		s.Send("x", b.Epoch, first)
		s.State("x", b, storetest.PairPool(), first)
		v := s.View()
		defer v.Release()
		var c binding.Client
		if !v.Select(binding.Query{By: binding.ByAddress, Key: moved.Binding.Key()}).Next(&c) || !bytes.Equal(c.Entries[0].Options, moved.Binding.Options) {
			t.Errorf("with the clock of a ahead by %d ms, the lease is %+v, want it at the port b", ahead, c.Entries)
		}
		s.Send("x", a.Epoch, s.EndOf(moved, binding.Released))
		s.WantLeases(t, "the client has released", 0)
	}
}

// A client has moved to port b, and the database is then restored to a backup with port a. Two agents take turns listing that database. Then the client
// renews by unicast, and the server repeats its stored port a. The lease must stay at port b.
func TestRestoredDatabaseBringsNoFormerPort(t *testing.T) {
	s, a, b := storetest.NewDriver(), storetest.Run("a", 1), storetest.Run("b", 2)
	s.SetLevel(level.Max)
	list := func(memory uint64, leases ...binding.Change) {
		for _, agent := range []store.Statement{a, b, a, b} {
			agent.Memory = memory
			s.State("x", agent, append(leases, storetest.PairPool())...)
			s.LookAfter(1000, agent.Agent)
		}
	}
	report := func(port string) binding.Change {
		s.LookAfter(10_000, "a", "b")
		l := binding.Lease4{Address: netip.MustParseAddr(storetest.PairAddress), HardwareType: 1, HardwareAddress: []byte{1}, RelayAgentInfo: []byte(port)}
		lease := storetest.Grant4(l, s.Now)
		s.Send("x", a.Epoch, lease)
		s.Send("x", b.Epoch, lease)
		return lease
	}
	list(1)
	backup, moved := report("\x01\x01a"), report("\x01\x01b")
	list(2, backup)
	report("\x01\x01a")
	v := s.View()
	defer v.Release()
	var c binding.Client
	if !v.Select(binding.Query{By: binding.ByAddress, Key: moved.Binding.Key()}).Next(&c) || !bytes.Equal(c.Entries[0].Options, moved.Binding.Options) {
		t.Errorf("the lease is %+v, want it at the port b", c.Entries)
	}
}

// In a split, an operator deletes a lease at one server, which gives the address to the next customer. That one leaves while the agent is away.
func TestEarlierCustomerFollowsAListedRelease(t *testing.T) {
	s, a, b := storetest.NewPair()
	s.SetLevel(level.Max)
	before := infoReport(1, "a", s.Now)
	s.Send("x", a.Epoch, before)
	s.Send("x", b.Epoch, before)
	s.LookAfter(5000, a.Agent, b.Agent)
	s.Send("x", b.Epoch, s.EndOf(before, binding.Deleted))
	next := infoReport(2, "b", s.Now)
	s.Send("x", b.Epoch, next)
	s.Now += 3000
	release := s.EndOf(next, binding.Deleted)
	s.LookAfter(15_000, a.Agent)
	s.State("x", storetest.Run(b.Agent, 10), release, before)
	knownCase(t, lineOf(s) == "a", "the lease that both servers have is answered")
	s.WantFree(t, "both servers have the lease", false, proof.Updated, a.Agent, b.Agent)
}

// A clock that is behind dates a renewal. After that clock is corrected, each resync says that the lease is older than it is.
func TestSecondResyncDoesNotShortenALease(t *testing.T) {
	s, a, _ := storetest.NewPair()
	s.SetLevel(level.Max)
	renewal := infoReport(1, "a", s.Now)
	renewal.Binding.Stamp -= 25
	copied := renewal
	copied.Binding.Stamp--
	s.State("x", a, copied)
	renewal.Binding.LastTransaction -= 25_000
	var expiries [2]binding.Time
	for i := range expiries {
		s.Now += 60_000
		s.State("x", storetest.Run("b", uint64(10+i)), renewal)
		stored, _ := storetest.Table(s.Store).FindAddress(new(record.AddressOf(renewal.Binding.Key())))
		expiries[i] = stored.Entry.Expiry()
	}
	if want := record.ExpiryOf(copied.Binding.Valid, copied.Binding.LastTransaction); min(expiries[0], expiries[1]) < want {
		t.Errorf("the lease ends at %v, want %v", expiries, want)
	}
}

// A client moves, the server a is restored from before that, and the client really moves back. To a, that looks like a renewal by unicast.
func TestMoveBackToARestoredPort(t *testing.T) {
	s, a, b := storetest.NewPair()
	grant := func(line string) binding.Change {
		s.LookAfter(400_000, "a", "b")
		lease := infoReport(1, line, s.Now)
		s.Send("x", b.Epoch, lease)
		s.Send("x", a.Epoch, lease)
		return lease
	}
	first := grant("a")
	grant("b")
	a.Memory += 10
	s.State("x", a, first)
	if grant("a"); lineOf(s) != "a" {
		t.Errorf("the partner has seen the move back, and the line is %q", lineOf(s))
	}
	for range 4 {
		grant("a")
	}
	knownCase(t, lineOf(s) == "a", "the partner has forgotten the move back")
}
