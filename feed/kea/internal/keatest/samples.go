package keatest

import (
	"bufio"
	"bytes"
	"encoding/hex"
	"encoding/json"
	"fmt"
	"maps"
	"net/netip"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/testing/protocmp"

	"github.com/leasehold/leasehold/feed/kea/internal/record"
	"github.com/leasehold/leasehold/fsm/binding"
	"github.com/leasehold/leasehold/internal/test/errtest"
	ingestv1 "github.com/leasehold/leasehold/proto/ingest/v1"
)

// linkText writes a link on one line.
func linkText(l binding.Link) string {
	text := l.Label + " [" + strings.Join(l.Names, " ") + "]"
	for _, p := range l.Prefixes {
		text += " " + p.String()
	}
	for _, a := range l.Relays {
		text += " @" + a.String()
	}
	for _, p := range l.Pools {
		text += " >" + p.String()
	}
	if !l.Complete {
		text += " and others"
	}
	return text
}

// LinkTexts returns links as texts that tests compare.
func LinkTexts(links []binding.Link) (out []string) {
	for _, l := range links {
		out = append(out, linkText(l))
	}
	return out
}

// RecordedCommand is a command as it comes over HTTP.
type RecordedCommand struct {
	Command   string         `json:"command"`
	Service   []string       `json:"service"`
	Arguments map[string]any `json:"arguments"`
}

// Recorded4 has the recordings of kea-dhcp4, each with a time at which its leases were in force.
var Recorded4 = map[string]time.Time{Testdata("kea4-2.2"): time.Unix(1798293690, 0), Testdata("kea4-3.0"): time.Unix(1798294999, 0)}

// Lines4 returns the lines of a file.
func Lines4(t *testing.T, path string) []string {
	t.Helper()
	text, err := os.ReadFile(path)
	errtest.Must(t, err)
	return strings.Split(strings.TrimSpace(string(text)), "\n")
}

// PageObjects are the leases of a recording of lease6-get-page, each as its JSON text.
func PageObjects(t testing.TB, path string) []json.RawMessage {
	t.Helper()
	file, err := os.Open(path)
	errtest.Must(t, err)
	defer file.Close()
	var out []json.RawMessage
	lines := bufio.NewScanner(file)
	lines.Buffer(nil, 1<<22)
	for lines.Scan() {
		var page struct {
			Response struct {
				Arguments struct{ Leases []json.RawMessage }
			}
		}
		errtest.Must(t, json.Unmarshal(lines.Bytes(), &page))
		out = append(out, page.Response.Arguments.Leases...)
	}
	errtest.Must(t, lines.Err())
	return out
}

// RowText is the same of equal rows: what nobody looks at in a lease that is over is left out.
func RowText(r record.Row) string {
	if !r.Leased() {
		r.FQDNFwd, r.FQDNRev, r.Hostname, r.Relays = false, false, nil, nil
	}
	relays := ""
	for _, l := range r.Relays {
		relays += fmt.Sprintf(" [%d %v %v %x]", l.Hop, l.Link, l.Peer, l.Options)
	}
	return fmt.Sprintf("%v %v duid %x iaid %d valid %d preferred %d expire %d subnet %s state %d fqdn %v %v %q relays%s fail %v",
		r.Kind, r.Prefix, r.DUID, r.IAID, r.Valid, r.Preferred, r.Expire, r.Subnet, r.State, r.FQDNFwd, r.FQDNRev, r.Hostname, relays, r.RelaysFail)
}

// LeaseText is a delegated prefix in Kea's JSON.
const LeaseText = `{"cltt":1795424333,"duid":"00:03:00:01:02:00:5e:6f:0f:a3","fqdn-fwd":true,"fqdn-rev":true,"hostname":"caf\u00c3\u00a9.","hw-address":"02:00:5e:6f:0f:a3",` +
	`"iaid":4294967295,"ip-address":"2001:db8:a100::","pool-id":10,"preferred-lft":3600,"prefix-len":56,"state":0,"subnet-id":300,"type":"IA_PD",` +
	`"user-context":{"ISC":{"relay-info":[{"hop":1,"link":"2001:db8::1","options":"0x00120001AA","peer":"fe80::1","relay-id":"00"}]},"op":"\u00e9"},"valid-lft":4294967295}`

// Testdata returns the path of a file or folder in feed/kea/testdata.
func Testdata(name string) string { return filepath.Join(testdataFolder(), filepath.FromSlash(name)) }

// testdataFolder searches upward from the package under test.
var testdataFolder = sync.OnceValue(func() string {
	for _, folder := range []string{"testdata", "../../testdata", "../../../testdata"} {
		if _, err := os.Stat(filepath.Join(folder, "kea-3.3")); err == nil {
			return folder
		}
	}
	panic("the test runs outside of feed/kea")
})

// Samples are recordings of Kea servers: a lease file, and what lease6-get-page said when it had its first lines.
var Samples = []struct {
	Folder string
	Lines  int // of the lease file, header included, when the pages were taken
	Leases int // in force
}{
	{Testdata("kea-2.2"), 944, 528},
	{Testdata("kea-3.3"), 897, 528},
}

// PageLease is a lease as lease6-get-page writes it.
type PageLease struct {
	CLTT        int64  `json:"cltt"`
	DUID        string `json:"duid"`
	FQDNForward bool   `json:"fqdn-fwd"`
	FQDNReverse bool   `json:"fqdn-rev"`
	Hostname    string `json:"hostname"`
	IAID        uint32 `json:"iaid"`
	Address     string `json:"ip-address"`
	Preferred   uint32 `json:"preferred-lft"`
	PrefixLen   uint32 `json:"prefix-len"`
	State       int    `json:"state"`
	SubnetID    uint32 `json:"subnet-id"`
	Type        string `json:"type"`
	Valid       uint32 `json:"valid-lft"`
	Context     struct {
		ISC struct {
			Relays    []pageRelay `json:"relays"`
			RelayInfo []pageRelay `json:"relay-info"`
		} `json:"ISC"`
	} `json:"user-context"`
}

type pageRelay struct {
	Hop     uint32 `json:"hop"`
	Link    string `json:"link"`
	Options string `json:"options"`
	Peer    string `json:"peer"`
}

// Lease returns what the agent must send for l at the time now.
func (l *PageLease) Lease(t *testing.T, now time.Time) *ingestv1.Lease {
	t.Helper()
	out := &ingestv1.Lease{
		Kind: ingestv1.Kind_KIND_NA, Address: addressOctets(t, l.Address), PrefixLength: 128, Duid: HexOctets(t, strings.ReplaceAll(l.DUID, ":", "")), Iaid: l.IAID,
		Preferred: l.Preferred, Valid: l.Valid, AgeMs: now.UnixMilli() - l.CLTT*1000, Stamp: uint32(l.CLTT), LinkName: strconv.Itoa(int(l.SubnetID)),
	}
	if l.Type == "IA_PD" {
		out.Kind, out.PrefixLength = ingestv1.Kind_KIND_PD, l.PrefixLen
	}
	for _, r := range append(l.Context.ISC.Relays, l.Context.ISC.RelayInfo...) {
		out.Relays = append(out.Relays, &ingestv1.RelayLevel{
			HopCount: r.Hop, LinkAddress: addressOctets(t, r.Link), PeerAddress: addressOctets(t, r.Peer), Options: HexOctets(t, strings.TrimPrefix(r.Options, "0x")),
		})
	}
	if l.Hostname != "" {
		flags := map[[2]bool]byte{{false, false}: 4, {true, true}: 1, {false, true}: 0}[[2]bool{l.FQDNForward, l.FQDNReverse}]
		value := []byte{flags}
		for label := range strings.SplitSeq(strings.TrimSuffix(l.Hostname, "."), ".") {
			value = append(append(value, byte(len(label))), label...)
		}
		if strings.HasSuffix(l.Hostname, ".") {
			value = append(value, 0)
		}
		out.Options = append([]byte{0, 39, 0, byte(len(value))}, value...)
	}
	return out
}

func addressOctets(t *testing.T, text string) []byte {
	t.Helper()
	a, err := netip.ParseAddr(text)
	errtest.Must(t, err)
	return a.AsSlice()
}

// HexOctets decodes hexadecimal digits.
func HexOctets(t *testing.T, text string) []byte {
	t.Helper()
	b, err := hex.DecodeString(text)
	errtest.Must(t, err)
	return b
}

// FirstLines writes the first lines of a file into a new one.
func FirstLines(t *testing.T, path string, n int) string {
	t.Helper()
	text, err := os.ReadFile(path)
	errtest.Must(t, err)
	lines := bytes.SplitAfter(text, []byte{'\n'})
	return WriteFile(t, filepath.Base(path), string(bytes.Join(lines[:n], nil)))
}

// ByAddress indexes leases. It fails the test if an address comes twice.
func ByAddress(t *testing.T, leases []*ingestv1.Lease) map[string]*ingestv1.Lease {
	t.Helper()
	out := map[string]*ingestv1.Lease{}
	for _, l := range leases {
		a, ok := netip.AddrFromSlice(l.GetAddress())
		if !ok {
			t.Fatalf("address of %d octets", len(l.GetAddress()))
		}
		if out[a.String()] != nil {
			t.Errorf("%v is stated twice", a)
		}
		out[a.String()] = l
	}
	return out
}

// DiffLeases fails the test if the leases differ.
func DiffLeases(t *testing.T, want, got map[string]*ingestv1.Lease) {
	t.Helper()
	same := func(a, b *ingestv1.Lease) bool { return proto.Equal(a, b) }
	if maps.EqualFunc(want, got, same) {
		return // cmp alone takes seconds
	}
	if diff := cmp.Diff(want, got, protocmp.Transform()); diff != "" {
		t.Errorf("leases (-want +got):\n%.4000s", diff)
	}
}

// MustBeStorable holds the lease of a row against the rules that the cluster applies.
func MustBeStorable(t *testing.T, r *record.Row) {
	t.Helper()
	c := record.NewChange()
	_ = c.Fill(r, 0, 0) // a host name that DNS does not allow is left out
	l := &c.Lease
	a, ok := netip.AddrFromSlice(l.GetAddress())
	if !ok {
		t.Fatalf("address of %d octets", len(l.GetAddress()))
	}
	var levels []binding.Level
	for _, r := range l.GetRelays() {
		link, _ := netip.AddrFromSlice(r.GetLinkAddress())
		peer, _ := netip.AddrFromSlice(r.GetPeerAddress())
		levels = append(levels, binding.Level{HopCount: uint8(r.GetHopCount()), Link: link, Peer: peer, Options: r.GetOptions()})
	}
	b := binding.Change{Event: binding.Upsert, Binding: binding.Binding{
		Kind: binding.Kind(l.GetKind()), Prefix: netip.PrefixFrom(a, int(l.GetPrefixLength())), DUID: l.GetDuid(), IAID: l.GetIaid(), Preferred: l.GetPreferred(),
		Valid: l.GetValid(), LinkName: []byte(l.GetLinkName()), Options: l.GetOptions(), Chain: binding.AppendChain(nil, netip.Addr{}, levels),
	}}
	if err := b.Validate(); err != nil {
		t.Fatalf("a lease that may not be stored: %v\n%v", err, l)
	}
}

// Summary is what pageLease and row have in common.
func (l *PageLease) Summary() string {
	bits, duid, relays := uint32(128), strings.ReplaceAll(l.DUID, ":", ""), ""
	if l.Type == "IA_PD" {
		bits = l.PrefixLen
	}
	if duid == "00" || duid == "000000" {
		duid = ""
	}
	name := l.Hostname
	for _, r := range append(l.Context.ISC.Relays, l.Context.ISC.RelayInfo...) {
		relays += fmt.Sprintf(" %d %s %s %s", r.Hop, r.Link, r.Peer, strings.ToLower(strings.TrimPrefix(r.Options, "0x")))
	}
	if l.State != 0 || l.Valid == 0 {
		name, relays, l.FQDNForward, l.FQDNReverse = "", "", false, false
	}
	octets := []byte{}
	for _, c := range name {
		octets = append(octets, byte(c)) // Kea writes an octet as \u00XX
	}
	return fmt.Sprintf("%s/%d %s %s %d %d %d %d %d %d %v %v %q%s", l.Address, bits, l.Type, duid, l.IAID, l.CLTT, l.Valid, l.Preferred, l.SubnetID, l.State,
		l.FQDNForward, l.FQDNReverse, octets, relays)
}
