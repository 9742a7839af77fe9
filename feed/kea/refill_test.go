package kea

import (
	"bytes"
	"errors"
	"fmt"
	"net/netip"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
	"github.com/google/go-cmp/cmp/cmpopts"
	"pgregory.net/rapid"

	"github.com/leasehold/leasehold/feed/kea/internal/record"
	"github.com/leasehold/leasehold/fsm/binding"
	"github.com/leasehold/leasehold/internal/test/errtest"
	"github.com/leasehold/leasehold/protocol/dhcpv6"
)

const (
	exported4 = `{"Dhcp4": {"subnet4": [{"id": 4, "subnet": "10.0.0.0/8"}, {"subnet": "192.0.2.0/24"}]}}`
	exported6 = `{"Dhcp6": {"subnet6": [{"id": 1, "subnet": "2001:db8:1::/64", "pd-pools": [{"prefix": "3fff:1::", "prefix-len": 32}]}],
		"shared-networks": [{"name": "n", "relay": {"ip-addresses": ["2001:db8:f::1"]}, "subnet6": [{"id": 2, "subnet": "2001:db8:2::/64"}, {"id": 3, "subnet": "2001:db8:3::/64"}]}]}}`
)

func leaseFileFor(t *testing.T, config string) *LeaseFile {
	path := filepath.Join(t.TempDir(), "kea.conf")
	errtest.Must(t, os.WriteFile(path, []byte(config), 0o600))
	f, err := NewLeaseFile(path)
	errtest.Must(t, err)
	return f
}

func drawLease(t *rapid.T, ipv4 bool) *Lease {
	octets := func(least, most int) []byte { return rapid.SliceOfN(rapid.Byte(), least, most).Draw(t, "octets") }
	l := &Lease{Valid: rapid.Uint32Min(1).Draw(t, "valid"), Transaction: int64(rapid.Uint32().Draw(t, "transaction"))}
	name := rapid.StringMatching(`(([a-zü,; ]|&#x2c){1,9}\.){0,2}[a-z&]{1,9}\.?`).Draw(t, "name")
	if ipv4 {
		a := netip.AddrFrom4([4]byte(append([]byte{10}, octets(3, 3)...)))
		l.Prefix, l.IPv4 = netip.PrefixFrom(a, 32), binding.Lease4{HardwareAddress: octets(1, 16), ClientID: octets(2, 30), HostName: []byte(name), RelayAgentInfo: append([]byte{1, 2}, octets(2, 2)...)}
		return l
	}
	l.DUID, l.IAID, l.Preferred = append([]byte{0, 3}, octets(1, 128)...), rapid.Uint32().Draw(t, "iaid"), rapid.Uint32().Draw(t, "preferred")
	l.Kind, l.Prefix = binding.Kind(rapid.IntRange(0, 2).Draw(t, "kind")), netip.MustParsePrefix("2001:db8:3::7/128")
	if l.Kind == binding.PD {
		l.Prefix = netip.PrefixFrom(netip.MustParseAddr("3fff:1::"), rapid.IntRange(32, 128).Draw(t, "length"))
	}
	var levels []binding.Level
	for range rapid.IntRange(0, 3).Draw(t, "relays") {
		options := rapid.SampledFrom([][]byte{nil, append([]byte{0, 18, 0, 3}, octets(3, 3)...)}).Draw(t, "options")
		levels = append(levels, binding.Level{HopCount: octets(1, 1)[0], Link: netip.AddrFrom16([16]byte(octets(16, 16))), Peer: netip.MustParseAddr("fe80::1"), Options: options})
	}
	flags := rapid.SampledFrom([]uint8{0, dhcpv6.FQDNServerUpdates, dhcpv6.FQDNNoUpdates}).Draw(t, "flags")
	fqdn, _ := dhcpv6.NewClientFQDN(flags, name)
	l.Options, _ = fqdn.AppendBinary(nil)
	l.Chain = binding.AppendChain(nil, netip.Addr{}, levels)
	return l
}

// readAgain parses a lease file with one lease in the way that the agent does, and returns that lease.
func readAgain(t errtest.TB, file []byte) *Lease {
	header, line, _ := bytes.Cut(bytes.TrimSuffix(file, []byte("\n")), []byte("\n"))
	var p record.Parser
	columns, err := record.ParseHeader(header)
	c := record.NewChange()
	errtest.Must(t, errors.Join(err, p.Use(columns), p.Parse(line), p.Row.RelaysFail, c.Fill(&p.Row, 0, 0)))
	r := &p.Row
	l := &Lease{Prefix: r.Prefix, Kind: r.Kind, Valid: r.Valid, Preferred: r.Preferred, Transaction: r.Transaction()}
	if r.IPv4() {
		l.IPv4 = r.Lease4()
		l.IPv4.Address = netip.Addr{}
		return l
	}
	var levels []binding.Level
	for _, relay := range r.Relays {
		levels = append(levels, binding.Level{HopCount: relay.Hop, Link: relay.Link, Peer: relay.Peer, Options: relay.Options})
	}
	l.DUID, l.IAID, l.Options, l.Chain = r.DUID, r.IAID, c.Lease.GetOptions(), binding.AppendChain(nil, netip.Addr{}, levels)
	return l
}

func TestExportedLeasesAreReadAsTheSame(t *testing.T) {
	files := []*LeaseFile{leaseFileFor(t, exported4), leaseFileFor(t, exported6)}
	rapid.Check(t, func(t *rapid.T) {
		f := files[rapid.IntRange(0, 1).Draw(t, "family")]
		want := drawLease(t, f.IPv4)
		file, isRenamed, err := f.AppendLine(f.AppendHeader(nil), want)
		errtest.Must(t, err)
		if diff := cmp.Diff(want, readAgain(t, file), cmpopts.EquateEmpty(), cmpopts.EquateComparable(netip.Addr{}, netip.Prefix{})); diff != "" || isRenamed {
			t.Fatalf("%s%s", file, diff)
		}
	})
}

func TestLinesOfAnExport(t *testing.T) {
	four, six, duid := leaseFileFor(t, exported4), leaseFileFor(t, exported6), []byte{0, 3, 9}
	prefix, address := netip.MustParsePrefix, netip.MustParseAddr
	relayed := binding.AppendChain(nil, netip.Addr{}, []binding.Level{{Link: address("2001:db8:f::1"), Peer: address("fe80::1")}})
	for want, l := range map[string]Lease{
		"10.0.0.1,02,,60,1060,4,0,0,a&#x2cb);x,0,\n":                               {Prefix: prefix("10.0.0.1/32"), IPv4: binding.Lease4{HardwareAddress: []byte{2}, ClientID: []byte{7}, HostName: []byte("a,\r\nb');\\x\xff")}},
		"3fff:9::,00:03:09,60,1060,3,0,2,0,48,0,0,,00:00:00:00:00:00,0,,1,0\n":     {Prefix: prefix("3fff:9::/48"), Kind: binding.PD, DUID: duid, Link: address("2001:db8:3::")},
		"3fff:9::,00:03:09,60,1060,2,0,2,0,48,0,0,,00:00:00:00:00:00,0,{ \"ISC\":": {Prefix: prefix("3fff:9::/48"), Kind: binding.PD, DUID: duid, Chain: relayed},
		ErrNoSubnet.Error():                   {Prefix: prefix("3fff:1::1/128"), DUID: duid},
		ErrShortID.Error():                    {Prefix: prefix("2001:db8:1::1/128"), DUID: duid[:2]},
		`the subnet 192.0.2.0/24 has no "id"`: {Prefix: prefix("192.0.2.1/32")},
	} {
		f := map[bool]*LeaseFile{true: four, false: six}[l.Prefix.Addr().Is4()]
		l.Valid, l.Transaction = 60, 1000
		line, _, err := f.AppendLine(nil, &l)
		if got := strings.TrimSuffix(fmt.Sprint(string(line), err), "<nil>"); !strings.HasPrefix(got, want) {
			t.Errorf("%q, want %q", got, want)
		}
	}
}

func TestSubnetOfALeaseIsThatOfItsPool(t *testing.T) {
	f := leaseFileFor(t, `{"Dhcp4": {"subnet4": [{"id": 1, "subnet": "192.0.2.0/24", "pools": [{"pool": "192.0.2.16/28"}]},
		{"id": 2, "subnet": "192.0.2.1/24", "pools": [{"pool": "192.0.2.32/28"}]}]}}`)
	for address, want := range map[string]string{"192.0.2.17": "1", "192.0.2.33": "2"} {
		if got := f.subnets.OfAddress(netip.MustParseAddr(address)).ID; string(got) != want {
			t.Errorf("%s is in the subnet %s, want %s", address, got, want)
		}
	}
}

func TestPrefixWithAnotherLengthThanItsPool(t *testing.T) {
	f := leaseFileFor(t, `{"Dhcp6": {"subnet6": [{"id": 1, "subnet": "2001:db8::/64", "pd-pools": [{"prefix": "3fff::", "prefix-len": 32, "delegated-len": 60}]}]}}`)
	for prefix, want := range map[string]bool{"3fff::/56": true, "3fff::/60": false, "3fff:1::/56": false} {
		if got := f.HasOtherLength(netip.MustParsePrefix(prefix)); got != want {
			t.Errorf("%s: %v, want %v", prefix, got, want)
		}
	}
}
