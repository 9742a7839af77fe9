package iscdhcp

import (
	"context"
	"errors"
	"fmt"
	"net/netip"
	"os"
	"path/filepath"
	"runtime"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/leasehold/leasehold/feed"
	"github.com/leasehold/leasehold/feed/internal/doorbell"
	"github.com/leasehold/leasehold/feed/leasetest"
	"github.com/leasehold/leasehold/internal/test/errtest"
	ingestv1 "github.com/leasehold/leasehold/proto/ingest/v1"
)

const subnet4 = "subnet 192.0.2.0 netmask 255.255.255.0 { range 192.0.2.8 192.0.2.11; }\n"

func writeConfig(t *testing.T, text string) string {
	t.Helper()
	path := filepath.Join(t.TempDir(), "dhcpd.conf")
	errtest.Must(t, os.WriteFile(path, []byte(text), 0o600))
	return path
}

// active4 is a lease of 192.0.2.host that is in force at 12:30.
func active4(host int, rest string) string {
	return strings.Replace(leaseBlock("12:00:00", "13:00:00", "active", client4+"cltt 6 2026/12/26 12:00:00;"+rest), "192.0.2.7", fmt.Sprint("192.0.2.", host), 1)
}

// prove appends text to the lease file, and looks.
func (f follower4) prove(text string) feed.Proof {
	if text != "" {
		appendTo(f.t, f.source.config.Leases, text)
	}
	return f.step(f.t.Context())
}

// pools returns the pools of the link that was sent last.
func (f follower4) pools() string {
	links := f.sink.Seen().Links
	return fmt.Sprint(links[len(links)-1].GetPools())
}

// deaf is a bell that only a look rings.
type deaf struct{}

func (deaf) Close() error { return nil }
func (deaf) Wait(ctx context.Context, ring <-chan struct{}, _ time.Duration) (doorbell.Wakeup, error) {
	select {
	case <-ring:
		return doorbell.Rung, nil
	case <-ctx.Done():
		return doorbell.Late, ctx.Err()
	}
}

func TestLookReadsTheFileAtOnce(t *testing.T) {
	file := filepath.Join(t.TempDir(), "dhcpd6.leases")
	source, err := New(Config{Leases: file})
	errtest.Must(t, err)
	source.newBell = func() bell { return deaf{} }
	sink, done := leasetest.NewSink(followNow), make(chan error)
	ctx, cancel := context.WithCancel(t.Context())
	go func() { done <- source.Run(ctx, sink) }()
	defer func() { cancel(); <-done }()
	look := func(what string, proves bool, leases, resyncs int) {
		t.Helper()
		asked := time.Now()
		p, seen := source.Look(ctx, nil), sink.Seen()
		if p.Began.Before(asked) == proves || len(seen.Leases) != leases || seen.Resyncs != resyncs {
			t.Errorf("%s: %+v, %d leases, %d resyncs", what, p, len(seen.Leases), seen.Resyncs)
		}
	}
	look("no file", false, 0, 0)
	appendTo(t, file, head+na('a', "a", "active", 1))
	look("a new file", true, 1, 1)
	look("unchanged", true, 1, 1)
	appendTo(t, file, na('b', "b", "active", 1))
	look("appended", true, 2, 1)
	appendTo(t, file+".new", head+na('a', "a", "active", 1)+na('b', "b", "active", 1)+na('c', "c", "active", 2))
	errtest.Must(t, os.Rename(file+".new", file))
	look("replaced", true, 3, 2)
	errtest.Must(t, os.Truncate(file, 0))
	look("emptied", false, 3, 2)
}

func TestUnreadableRecordsAreLeftOut(t *testing.T) {
	f := follow4(t, head+active4(8, ""), "", at4("12:30:00"))
	for _, step := range []struct{ text, want, notice string }{
		{"db-time-format local;\n", "[]", ""},
		{active4(9, "hardware pigeon 01;"), "[192.0.2.9/32]", "1 lease is left out"},
		{strings.Replace(active4(10, "hardware pigeon 01;"), "13:00:00", "12:10:00", 1), "[192.0.2.9/32]", "hardware"},
		{active4(9, ""), "[]", ""},
		{strings.Replace(active4(9, ""), "192.0.2.9", "192.0.2.x", 1), "[invalid Prefix]", "no address counts as free"},
	} {
		p, c := f.prove(step.text), f.source.Condition()
		if fmt.Sprint(p.LeftOut) != step.want || p.Began.IsZero() || !strings.Contains(c.Notice, step.notice) || step.notice == "" && c.Notice != "" {
			t.Errorf("%s: %+v, %+v", step.text, p, c)
		}
	}
	errtest.Must(t, f.write(head+active4(8, ""), os.O_TRUNC))
	if p := f.prove(""); len(p.LeftOut) > 0 {
		t.Errorf("after the file was read again: %+v", p)
	}
	six := follow4(t, head+strings.Replace(na('f', "f", "active", 6), "7200", "often", 1), "", followNow)
	if p := six.prove(""); fmt.Sprint(p.LeftOut) != "[2001:db8::f/128]" {
		t.Errorf("IPv6: %+v", p)
	}
}

func pairState(my, partner string) string {
	return fmt.Sprintf("failover peer \"pair\" state {\n  my state %s at 6 2026/12/26 12:00:00;\n  partner state %s at 6 2026/12/26 12:00:00;\n}\n", my, partner)
}

func TestPartner(t *testing.T) {
	const pair, guessing = `failover peer "pair" { primary; }` + subnet4, `failover peer "pair" { primary; auto-partner-down 60; }` + subnet4
	const none, shared, apart = ingestv1.Partner_PARTNER_NONE, ingestv1.Partner_PARTNER_SHARED, ingestv1.Partner_PARTNER_APART
	for _, tc := range []struct {
		config, state string
		want          ingestv1.Partner
	}{
		{subnet4, "", none},
		{pair, "", apart},
		{pair, pairState("normal", "normal"), shared},
		{pair, pairState("normal", "recover-done"), apart},
		{pair, pairState("communications-interrupted", "normal"), apart},
		{pair, pairState("partner-down", "normal"), shared},
		{pair, pairState("partner-down", "recover"), apart},
		{pair, pairState("partner-down", "recover-wait"), apart},
		{pair, pairState("partner-down", "recover-done"), apart},
		{guessing, pairState("normal", "normal"), shared},
		{guessing, pairState("partner-down", "normal"), apart},
		{"unreadable {", pairState("partner-down", "normal"), apart},
	} {
		if p := follow4(t, head+tc.state+active4(8, ""), writeConfig(t, tc.config), at4("12:30:00")).prove(""); p.Partner != tc.want || p.Began.IsZero() {
			t.Errorf("%s%s: %+v, want %v", tc.config, tc.state, p, tc.want)
		}
	}
}

func TestStoppedServerIsApart(t *testing.T) {
	if runtime.GOOS != "linux" {
		t.Skip("only Linux tells that a file was closed")
	}
	f := follow4(t, head+pairState("normal", "normal"), "", at4("12:30:00"))
	expect := func(what string, want ingestv1.Partner) {
		t.Helper()
		if p, c := f.prove(""), f.source.Condition(); p.Partner != want || p.Began.IsZero() || c.Away != (want == ingestv1.Partner_PARTNER_APART) {
			t.Errorf("%s: %+v, %+v", what, p, c)
		}
	}
	for host := range 2 {
		dhcpd := f.open4()
		_, err := dhcpd.WriteString(active4(8+host, ""))
		errtest.Must(t, err)
		expect("dhcpd runs", ingestv1.Partner_PARTNER_SHARED)
		errtest.Must(t, dhcpd.Close())
		expect("dhcpd has stopped", ingestv1.Partner_PARTNER_APART)
		expect("dhcpd has still stopped", ingestv1.Partner_PARTNER_APART)
	}
	f = follow4(t, head+pairState("normal", "normal"), "", at4("12:30:00"))
	errtest.Must(t, os.Chtimes(f.source.config.Leases, time.Time{}, time.Unix(1e9, 0)))
	expect("dhcpd has not run since the machine has started", ingestv1.Partner_PARTNER_APART)
}

// open4 opens the lease file as dhcpd does.
func (f follower4) open4() *os.File {
	file, err := os.OpenFile(f.source.config.Leases, os.O_APPEND|os.O_WRONLY, 0)
	errtest.Must(f.t, err)
	f.t.Cleanup(func() { _ = file.Close() })
	return file
}

func TestAnotherLeaseFile(t *testing.T) {
	dir := t.TempDir()
	old, written, alias := filepath.Join(dir, "old"), filepath.Join(dir, "written"), filepath.Join(dir, "alias")
	appendTo(t, old, head)
	appendTo(t, written, head+active4(8, ""))
	errtest.Must(t, errors.Join(os.Chtimes(old, time.Time{}, time.Unix(1e9, 0)), os.Symlink(written, alias)))
	for _, tc := range []struct {
		leases, named string
		used, checked bool
	}{
		{old, written, false, false},
		{old, filepath.Join(dir, "absent"), false, false},
		{filepath.Join(dir, "absent"), filepath.Join(dir, "absent"), false, true},
		{alias, written, true, true},
		{written, "written", true, true},
		{written, filepath.Join(dir, "outside the container", "written"), true, true},
		{written, old, true, false}, // dhcpd -lf
	} {
		config := writeConfig(t, fmt.Sprintf("lease-file-name %q;\n", tc.named)+subnet4)
		source, err := New(Config{Leases: tc.leases, Config: config})
		errtest.Must(t, err)
		sink := leasetest.NewSink(at4("12:30:00"))
		f := follower4{&follower{source: source, sink: sink}, t, sink}
		f.prove("")
		p, trouble, seen := f.prove(""), source.Condition().Trouble, sink.Seen()
		named := strings.Contains(trouble, tc.leases) && strings.Contains(trouble, tc.named)
		if p.Began.IsZero() == tc.used || named == tc.used || (seen.Resyncs == 1) != tc.used || (CheckLeases(tc.leases, config) == nil) != tc.checked {
			t.Errorf("%+v: %+v, %q, %q", tc, p, trouble, seen.Steps)
		}
		if seen.Begun.Family != ipv4 || f.pools() != "[192.0.2.8/30]" || !tc.used && len(seen.Steps) != 1 {
			t.Errorf("%+v: the family and the links are not sent once: %+v", tc, seen)
		}
		errtest.Must(t, f.close())
	}
}

func TestLeaseFileMovesOutOfSight(t *testing.T) {
	config := writeConfig(t, subnet4)
	f := follow4(t, head, config, at4("12:30:00"))
	if f.prove(active4(8, "")).Began.IsZero() {
		t.Fatal("no proof before the move")
	}
	errtest.Must(t, os.Chtimes(f.source.config.Leases, time.Time{}, time.Now().Add(time.Second)))
	appendTo(t, config, fmt.Sprintf("lease-file-name %q;\n", filepath.Join(f.source.config.Leases, "hidden"))) // not even root can look there
	if !f.prove("").Began.IsZero() {
		t.Error("the old file proves although the new one cannot be seen")
	}
	errtest.Must(t, os.Remove(config))
	if !f.prove("").Began.IsZero() {
		t.Error("the old file proves again when the configuration is gone")
	}
}

func TestFixedAddressesLeaveThePools(t *testing.T) {
	config := writeConfig(t, subnet4)
	f := follow4(t, head+"host a {\n  dynamic;\n  fixed-address 192.0.2.8;\n}\n", config, at4("12:30:00"))
	f.source.names.lookup = func(_ context.Context, _, name string) ([]netip.Addr, error) {
		if name != "shop.example.net" {
			return nil, errors.New("no such host")
		}
		return []netip.Addr{netip.MustParseAddr("::ffff:192.0.2.10")}, nil
	}
	expect := func(text, pools string, notices ...string) {
		t.Helper()
		p, notice := f.prove(text), f.source.Condition().Notice
		if f.pools() != pools || p.Began.IsZero() || slices.ContainsFunc(notices, func(s string) bool { return !strings.Contains(notice, s) }) {
			t.Errorf("%s: pools %s, want %s; %+v, %q", text, f.pools(), pools, p, notice)
		}
	}
	expect("", "[192.0.2.9/32 192.0.2.10/31]", "1 host with fixed-address")
	expect("host b {\n  dynamic;\n  fixed-address 192.0.2.9;\n}\n", "[192.0.2.10/31]", "2 hosts")
	expect("host a {\n  dynamic;\n  deleted;\n}\n", "[192.0.2.8/32 192.0.2.10/31]", "1 host")
	appendTo(t, config, "host c { fixed-address shop.example.net; } host d { fixed-address gone.example.net; }")
	expect("", "[192.0.2.8/32 192.0.2.11/32]", "3 hosts", `1 name after fixed-address cannot be resolved, such as "gone.example.net"`)
}

// TestNamedSubOptions has the values as dhcpd 4.4.3 writes them.
func TestNamedSubOptions(t *testing.T) {
	for _, tc := range []struct{ kind, written, want string }{
		{"string", "0:1", "\x00\x01"},
		{"text", `"a\200 \$b"`, "a\x80 $b"},
		{"unsigned integer 8", "18", "\x12"},
		{"signed integer 16", "65534", "\xff\xfe"},
		{"boolean", "true", "\x01"},
		{"ip6-address", "::1", strings.Repeat("\x00", 15) + "\x01"},
		{"array of ip-address", "1.2.3.4,5.6.7.8", "\x01\x02\x03\x04\x05\x06\x07\x08"},
		{"array of { integer 8, ip-address }", "-127 1.2.3.4,2 5.6.7.8", "\x81\x01\x02\x03\x04\x02\x05\x06\x07\x08"},
		{"encapsulate v", "1:1:61", "\x01\x01a"},
		{"{ unsigned integer 32, unsigned integer 8, string }", "161761:62:0:63", ""},
		{"domain-list", `"a.b."`, ""},
		{"unsigned integer 32", "<error>", ""},
	} {
		config := writeConfig(t, "option agent.Vendor code 9 = "+tc.kind+";\n"+subnet4)
		f := follow4(t, head+active4(8, "option agent.Vendor "+tc.written+`; option agent.remote-id "x"; option agent.unknown-151 0:63;`), config, at4("12:30:00"))
		want := "\x02\x01x\x97\x02\x00c"
		if tc.want != "" {
			want = string([]byte{9, byte(len(tc.want))}) + tc.want + want
		}
		got, c := f.sink.Seen().Leases[netip.MustParsePrefix("192.0.2.8/32")].V4.GetRelayAgentInfo(), f.source.Condition()
		if string(got) != want || strings.Contains(c.Notice, "agent.Vendor") != (tc.want == "") || c.Trouble != "" {
			t.Errorf("%s: %q, want %q; %+v", tc.kind, got, want, c)
		}
	}
}

func TestCacheAdviceForOption82(t *testing.T) {
	for _, tc := range []struct {
		config, lease string
		advised       bool
	}{{subnet4, "", false}, {subnet4, `option agent.remote-id "x";`, true}, {"dhcp-cache-threshold 0;" + subnet4, `option agent.remote-id "x";`, false}} {
		f := follow4(t, head, writeConfig(t, tc.config), at4("12:30:00"))
		if f.prove(active4(8, tc.lease)); strings.Contains(f.source.Condition().Notice, "dhcp-cache-threshold 0;") != tc.advised {
			t.Errorf("%+v: %+v", tc, f.source.Condition())
		}
	}
}

func BenchmarkIdleLook(b *testing.B) {
	file := filepath.Join(b.TempDir(), "dhcpd.leases")
	errtest.Must(b, errors.Join(os.WriteFile(file, []byte(head+active4(8, "")), 0o600), os.Chtimes(file, time.Time{}, time.Now().Add(-time.Minute))))
	source, err := New(Config{Leases: file})
	errtest.Must(b, err)
	f := &follower{source: source, sink: leasetest.NewSink(at4("12:30:00"))}
	f.step(b.Context())
	for b.Loop() {
		f.step(b.Context())
	}
	errtest.Must(b, f.close())
}

func TestFixedHostsInPoolsAreLeftOut(t *testing.T) {
	config := writeConfig(t, `host a { fixed-address6 2001:db8::7, 2001:db8::150; fixed-prefix6 2001:db8:1:200:: /56; }
		subnet6 2001:db8::/64 { range6 2001:db8::100 2001:db8::200; prefix6 2001:db8:1:: 2001:db8:1:f00:: /56; }`)
	if got := fmt.Sprint(follow4(t, head+na('a', "a", "active", 1), config, followNow).prove("").LeftOut); got != "[2001:db8::150/128 2001:db8:1:200::/56]" {
		t.Errorf("left out: %s", got)
	}
}
