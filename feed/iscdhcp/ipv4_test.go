package iscdhcp

import (
	"context"
	"errors"
	"fmt"
	"net/netip"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/leasehold/leasehold/feed/internal/filewatch"
	"github.com/leasehold/leasehold/feed/leasetest"
	"github.com/leasehold/leasehold/internal/test/errtest"
	ingestv1 "github.com/leasehold/leasehold/proto/ingest/v1"
)

// at4 is a time of the day of the recordings of dhcpd -4.
func at4(clock string) time.Time {
	t, _ := time.Parse(time.DateTime, "2026-12-26 "+clock)
	return t
}

// follower4 follows a file with this text into a sink whose time stands still.
type follower4 struct {
	*follower
	t    *testing.T
	sink *leasetest.Sink
}

func follow4(t *testing.T, text, config string, now time.Time) follower4 {
	t.Helper()
	f := newFollower4(t, config, now)
	errtest.Must(t, f.write(text, 0))
	return f
}

// newFollower4 returns a follower that has not read anything yet.
func newFollower4(t *testing.T, config string, now time.Time) follower4 {
	t.Helper()
	source, err := New(Config{Leases: filepath.Join(t.TempDir(), "dhcpd.leases"), Config: config, Report: func(e *RecordError) { t.Log(e) }})
	errtest.Must(t, err)
	sink := leasetest.NewSink(now)
	f := follower4{&follower{source: source, sink: sink}, t, sink}
	t.Cleanup(func() { errtest.Must(t, f.close()) })
	return f
}

func (f follower4) write(text string, flag int) error {
	file, err := os.OpenFile(f.source.config.Leases, os.O_CREATE|os.O_WRONLY|flag, 0o600)
	errtest.Must(f.t, err)
	_, err = file.WriteString(text)
	errtest.Must(f.t, errors.Join(err, file.Close()))
	err = f.readChanges(f.t.Context())
	f.reportReadResult(err)
	return err
}

func (f follower4) leases() map[string]string {
	all := map[string]string{}
	for p, l := range f.sink.Seen().Leases {
		v := l.V4
		all[p.Addr().String()] = fmt.Sprintf("%s+%d %d/%x %x %q %q %+q", l.Transaction.UTC().Format(time.TimeOnly), v.Valid, v.HardwareType, v.HardwareAddress,
			v.ClientId, v.HostName, v.VendorClass, v.RelayAgentInfo)
	}
	return all
}

func (f follower4) ends() []string {
	return slices.DeleteFunc(f.sink.Seen().Steps, func(s string) bool { return !strings.HasPrefix(s, "REASON") })
}

func recorded4(t *testing.T, name string) string {
	t.Helper()
	text, err := os.ReadFile("testdata/" + name)
	errtest.Must(t, err)
	return string(text)
}

func TestIPv4Recording(t *testing.T) {
	f := follow4(t, recorded4(t, "dhcpd4.leases"), "testdata/dhcpd4.conf", at4("14:21:40"))
	got := f.leases()
	for address, want := range map[string]string{
		"198.51.100.10": `14:21:15+7200 1/02005e58b791 0102005e58b791 "cpe-plain" "dslforum.org" "\x01\x12olt1 eth 1/1/1:101\x02\nline-08271\f\x05bng-1"`,
		"198.51.100.18": `14:21:26+7200 1/02005e757423  "" "" ""`,
		"198.51.100.28": `"\x01\x06a,\"b\"\\\x02\x04\x00\xff,\x00`,
		"198.51.100.35": "+4294967295 1/",
		"198.51.100.36": " 6/02005e80a940 ",
		"198.51.100.37": " 32/ ff00000002",
		"203.0.113.11":  `"\x01\x04\x80\x01\x00\x1a\x02\x06\x02\x00^\u02e7\xfc\t\t\x00\x00\x11\x8b\x04\x01\x02\x03\x01\f\n\x00\x03\x00\x01\x02\x00^\xb1e\""`,
		"203.0.113.14":  `\x05\x04\xcb\x00q\x01`,
	} {
		if !strings.Contains(got[address], want) {
			t.Errorf("%s is %s, want %s", address, got[address], want)
		}
	}
	wantEnds := []string{"REASON_RELEASED 198.51.100.16/32", "REASON_DECLINED 198.51.100.17/32", "REASON_RELEASED 198.51.100.18/32"} // the last has a new client
	if ends := f.ends(); len(got) != 9 || !slices.Equal(ends, wantEnds) {
		t.Errorf("%d leases, ends %q", len(got), ends)
	}
	c, seen := f.source.Condition(), f.sink.Seen()
	if c.Away || c.Trouble != "" || c.Refused > 0 || !strings.HasPrefix(c.Notice, "2 hosts with fixed-address are not fed") || seen.Begun.Family != ipv4 || len(seen.Links) != 4 {
		t.Errorf("%+v, %+v, %v", c, seen.Begun, seen.Links)
	}
}

// TestIPv4Pair: a copy from the partner has the same end, and is older than the partner's own report. Dividing addresses and expiry end nothing.
func TestIPv4Pair(t *testing.T) {
	now := at4("14:22:40")
	primary, secondary := follow4(t, recorded4(t, "dhcpd4.primary.leases"), "", now), follow4(t, recorded4(t, "dhcpd4.secondary.leases"), "", now)
	if own, copied := primary.leases()["198.51.100.56"], secondary.leases()["198.51.100.56"]; !strings.HasPrefix(own, "14:22:13+7200 ") ||
		!strings.Contains(own, "olt1") || copied != `14:22:12+7201 1/02005e344c41 0102005e344c41 "" "" ""` {
		t.Errorf("the primary has %s, the secondary %s", own, copied)
	}
	for _, f := range []follower4{primary, secondary} {
		if ends := f.ends(); !slices.Equal(ends, []string{"REASON_DECLINED 198.51.100.62/32", "REASON_RELEASED 203.0.113.30/32"}) {
			t.Errorf("ends: %q", ends)
		}
	}
	if c := secondary.source.Condition(); !c.Away || !strings.Contains(c.Notice, "communications-interrupted") {
		t.Errorf("without its partner: %+v", c)
	}
	_, err := secondary.open4().WriteString(pairState("partner-down", "normal"))
	errtest.Must(t, err)
	secondary.prove("")
	if c := secondary.source.Condition(); c.Away || c.Notice != "" {
		t.Errorf("after the partner was declared down: %+v", c)
	}
}

func leaseBlock(starts, ends, state, rest string) string {
	return fmt.Sprintf("lease 192.0.2.7 {\n  starts 6 2026/12/26 %s;\n  ends 6 2026/12/26 %s;\n  binding state %s;\n  next binding state free;\n  %s\n}\n", starts, ends, state, rest)
}

const client4 = "hardware ethernet 02:00:5e:00:53:01;"

// TestIPv4WhatEndsALease: only an end before the lease's time is reported.
func TestIPv4WhatEndsALease(t *testing.T) {
	now := at4("12:30:00")
	for name, tc := range map[string]struct{ next, want string }{
		"release":                       {leaseBlock("12:00:00", "12:29:59", "free", client4), "REASON_RELEASED"},
		"release in a pair":             {leaseBlock("12:00:00", "12:29:59", "released", client4) + leaseBlock("12:00:00", "12:29:59", "backup", client4), "REASON_RELEASED"},
		"decline":                       {leaseBlock("12:00:00", "12:29:59", "abandoned", ""), "REASON_DECLINED"},
		"expiry by a wrong clock":       {leaseBlock("12:00:00", "13:00:00", "free", client4), ""},
		"expiry in a pair":              {leaseBlock("12:00:00", "13:00:00", "expired", client4) + leaseBlock("12:00:00", "13:00:00", "free", client4), ""},
		"released while it was down":    {leaseBlock("12:29:59", "12:20:00", "backup", client4), "REASON_RELEASED"},
		"to the partner's share":        {leaseBlock("12:29:59", "11:00:00", "backup", client4), ""},
		"the end of an older lease":     {leaseBlock("11:00:00", "11:30:00", "released", client4), ""},
		"the partner knows nothing":     {"lease 192.0.2.7 {\n  binding state free;\n}\n", ""},
		"the partner has lost its file": {"lease 192.0.2.7 {\n starts 6 2026/12/26 12:29:59; tsfp 6 2026/12/26 12:29:59; binding state backup; " + client4 + "\n}\n", ""},
		"reset":                         {leaseBlock("12:00:00", "12:29:59", "reset", client4), "REASON_DELETED"},
	} {
		f := follow4(t, head+leaseBlock("12:00:00", "13:00:00", "active", client4), "", now)
		errtest.Must(t, f.write(tc.next, os.O_APPEND))
		if got := strings.TrimSuffix(strings.Join(f.ends(), ""), " 192.0.2.7/32"); got != tc.want || (len(f.leases()) == 0) != (got != "") {
			t.Errorf("%s: %q, want %q; leases %v", name, got, tc.want, f.leases())
		}
	}
}

func TestIPv4ReleaseJustAfterARewrite(t *testing.T) {
	granted := head + leaseBlock("12:00:00", "13:00:00", "active", client4)
	f := follow4(t, granted, "", at4("12:30:00"))
	errtest.Must(t, os.Remove(f.source.config.Leases))
	errtest.Must(t, f.write(granted+leaseBlock("12:00:00", "12:29:59", "free", client4), 0))
	if got := f.ends(); !slices.Equal(got, []string{"REASON_RELEASED 192.0.2.7/32"}) {
		t.Errorf("the ends are %q", got)
	}
}

func TestIPv4LeaseOutlastsALateUpdateOfThePartner(t *testing.T) {
	const renewed = client4 + " cltt 6 2026/12/26 12:20:00;"
	late := leaseBlock("12:00:00", "13:00:00", "active", renewed)
	for next, want := range map[string]string{
		leaseBlock("12:00:00", "12:25:00", "free", renewed) + leaseBlock("12:29:00", "12:25:00", "backup", renewed): "12:20:00+3600", // it had run out there
		late + late: "12:20:00+3600",
		late + leaseBlock("12:00:00", "12:25:00", "free", renewed):                           "",
		leaseBlock("12:00:00", "13:00:00", "active", client4+" cltt 6 2026/12/26 12:00:00;"): "12:00:00+3600", // an old file
	} {
		f := follow4(t, head+leaseBlock("12:20:00", "13:20:00", "active", renewed), "", at4("12:30:00"))
		errtest.Must(t, f.write(next, os.O_APPEND))
		if got := f.leases()["192.0.2.7"]; !strings.Contains(got, want) || (got == "") != (want == "") {
			t.Errorf("after\n%sthe leases are %q, want %q", next, got, want)
		}
	}
}

// endTimes is a sink that records the times of IPv4 ends.
type endTimes struct {
	*leasetest.Sink
	times []string
}

func (s *endTimes) Change(ctx context.Context, c *ingestv1.Change) error {
	if e := c.GetEnd4(); e != nil {
		s.times = append(s.times, s.Now().Add(-time.Duration(e.GetAgeMs())*time.Millisecond).Format("15:04:05.000"))
	}
	return s.Sink.Change(ctx, c)
}

// TestIPv4TimeOfAnEnd: a release has its own time, but is older than a lease of the same second. Every other end has the time of the transaction that
// this server knows, so that it loses against a renewal at the partner.
func TestIPv4TimeOfAnEnd(t *testing.T) {
	const own, transaction, release = client4 + " cltt 6 2026/12/26 12:00:00;", "12:00:00.250", "12:19:59.250"
	granted := leaseBlock("12:00:00", "13:00:00", "active", own)
	for name, tc := range map[string]struct{ before, next, want string }{
		"release":                    {granted, leaseBlock("12:00:00", "12:20:00", "free", own), release},
		"release in a pair":          {granted, leaseBlock("12:00:00", "12:20:00", "released", own) + leaseBlock("12:00:00", "12:20:00", "free", own), release},
		"release at the partner":     {leaseBlock("12:00:00", "13:00:00", "active", client4), leaseBlock("12:00:00", "12:20:00", "free", client4), release},
		"release at once":            {granted, leaseBlock("12:00:00", "12:00:00", "free", own), transaction},
		"release in the future":      {granted, leaseBlock("12:00:00", "12:40:00", "free", own), transaction},
		"decline":                    {granted, leaseBlock("12:00:00", "12:20:00", "abandoned", ""), transaction},
		"reset":                      {granted, leaseBlock("12:00:00", "13:00:00", "reset", own), transaction},
		"released by an operator":    {granted, leaseBlock("12:00:00", "13:00:00", "released", own), transaction},
		"expiry of a missed renewal": {granted, leaseBlock("12:10:00", "12:20:00", "free", client4), "12:10:00.250"},
		"perhaps an expiry":          {leaseBlock("12:00:00", "12:20:00", "free", own), "", transaction},
		"perhaps by an operator":     {leaseBlock("12:00:00", "12:20:00", "released", own), "", transaction},
	} {
		for how, parts := range map[string][]string{"followed": {head + tc.before, tc.next}, "found at the start": {head + tc.before + tc.next}} {
			f := newFollower4(t, "", at4("12:30:00"))
			sink := &endTimes{Sink: f.sink}
			f.follower.sink = sink
			for _, text := range parts {
				errtest.Must(t, f.write(text, os.O_APPEND))
			}
			if !slices.Equal(sink.times, []string{tc.want}) {
				t.Errorf("%s, %s: ended at %v, want %s", name, how, sink.times, tc.want)
			}
		}
	}
}

func TestIPv4OddBlocks(t *testing.T) {
	const cltt = client4 + " cltt 6 2026/12/26 12:00:00; option agent.circuit-id \"a\"; "
	for rest, want := range map[string]string{
		cltt + "option agent.DOCSIS-device-class 2; option agent.relay-port ; on expiry { set a = 1; }": `"\x01\x01a\x04\x04\x00\x00\x00\x02\x13\x00"`,
		cltt + "option agent.remote-id <error>;":                                                        `"" "" "\x01\x01a"`,
		cltt + `uid "\777"; client-hostname "` + strings.Repeat("x", 256) + `";`:                        ` "" "" "\x01\x01a"`,
		strings.Replace(cltt, "12:00:00", "11:00:00", 1):                                                `11:59:59+3601 1/02005e005301  "" "" ""`,
	} {
		if got := follow4(t, head+leaseBlock("12:00:00", "13:00:00", "active", rest), "", at4("12:30:00")).leases()["192.0.2.7"]; !strings.HasSuffix(got, want) {
			t.Errorf("%s: %s, want %s", rest, got, want)
		}
	}
	torn := head + "lease 192.0.2.8 {\n  starts 6 2026/1" + leaseBlock("12:00:00", "13:00:00", "active", client4)
	if f := follow4(t, torn, "", at4("12:30:00")); len(f.leases()) != 1 || f.source.Totals().Refused != 1 {
		t.Errorf("behind a torn block: %v", f.leases())
	}
}

// TestIPv4KeepsItsFamily: a new server's first lease tells the family. After that, a file that is not its whole one removes nothing.
func TestIPv4KeepsItsFamily(t *testing.T) {
	f := follow4(t, head, "", at4("12:30:00"))
	whole := head + leaseBlock("12:00:00", "13:00:00", "active", client4)
	errtest.Must(t, f.write(whole[len(head):], os.O_APPEND))
	errtest.Must(t, f.readChanges(t.Context()))
	if seen := f.sink.Seen(); seen.Begun.Family != ipv4 || seen.Resyncs != 2 {
		t.Errorf("%+v", seen)
	}
	for text, want := range map[string]error{head + na('a', "a", "active", 1): errIPv6, "": ErrEmpty, whole[:len(whole)-20]: ErrCut, whole[len(head):]: ErrHeader} {
		if err := f.write(text, os.O_TRUNC); !errors.Is(err, want) || len(f.leases()) != 1 || !f.source.Condition().Away {
			t.Errorf("%q: %v, leases %v", text, err, f.leases())
		}
		if errtest.Must(t, f.write(whole, os.O_TRUNC)); f.source.Condition().Away {
			t.Error("still away")
		}
	}
}

func TestIPv4Links(t *testing.T) {
	path := filepath.Join(t.TempDir(), "dhcpd.conf")
	errtest.Must(t, os.WriteFile(path, []byte(`shared-network a {
  pool { range 192.0.2.16 192.0.2.31; range dynamic-bootp 198.51.100.7; }
  subnet 192.0.2.0 netmask 255.255.255.0 { range 192.0.2.35 192.0.2.32; }
  group { subnet 198.51.100.0 netmask 255.255.255.128 { } }
}
subnet 203.0.113.0 netmask 255.255.255.0 { range first last; }
host h { fixed-address 192.0.2.16, 192.0.2.35, name; }`), 0o600))
	c, err := readConfig(path)
	errtest.Must(t, err)
	got := map[netip.Prefix]string{}
	for _, l := range c.links {
		errtest.Must(t, l.Validate())
		got[l.Prefixes[0]] = fmt.Sprint(l.Pools)
	}
	want := map[netip.Prefix]string{netip.MustParsePrefix("198.51.100.0/25"): "[198.51.100.7/32]", netip.MustParsePrefix("203.0.113.0/24"): "[]",
		netip.MustParsePrefix("192.0.2.0/24"): "[192.0.2.17/32 192.0.2.18/31 192.0.2.20/30 192.0.2.24/29 192.0.2.32/31 192.0.2.34/32]"}
	if diff := cmp.Diff(want, got); diff != "" || len(c.skipped) != 1 {
		t.Error(diff, c.skipped)
	}
	if _, err := readConfigOf(path, ipv6, nil, &filewatch.Files{}); !errors.Is(err, ErrMeaning) {
		t.Errorf("for dhcpd -6: %v", err)
	}
}

func TestRenewalByACorrectedClockJustAfterARewrite(t *testing.T) {
	for starts, continues := range map[string]bool{"12:30:00": true, "12:20:00": false} {
		ahead := head + leaseBlock("14:00:00", "15:00:00", "active", client4)
		f := follow4(t, ahead, "", at4("12:30:00"))
		memory := f.follower.resyncMemory
		errtest.Must(t, os.Remove(f.source.config.Leases))
		errtest.Must(t, f.write(ahead+leaseBlock(starts, "13:30:00", "active", client4), 0))
		if got := f.follower.resyncMemory == memory; got != continues {
			t.Errorf("a new file with a lease from %s continues the old one: %v", starts, got)
		}
	}
}

// After a split, dhcpd frees a running lease because another client has released the address at the partner. No resync may end that lease.
func TestIPv4ReleaseOfAnotherClientIsALoss(t *testing.T) {
	for tsfp, isLoss := range map[string]bool{"12:10:00": true, "13:00:00": false} {
		f := follow4(t, head+leaseBlock("12:00:00", "13:00:00", "active", client4), "", at4("12:30:00"))
		memory := f.follower.resyncMemory
		errtest.Must(t, f.write(leaseBlock("12:00:00", "13:00:00", "free", client4+" tsfp 6 2026/12/26 "+tsfp+";"), os.O_APPEND))
		if isDue := !f.follower.nextResync.After(time.Now()); isDue != isLoss {
			t.Errorf("with tsfp %s, a resync is due: %v", tsfp, isDue)
		}
		errtest.Must(t, f.resync(t.Context()))
		if got := f.follower.resyncMemory != memory; got != isLoss || len(f.ends()) > 0 {
			t.Errorf("with tsfp %s, the memory is new: %v; the ends are %q", tsfp, got, f.ends())
		}
	}
}
