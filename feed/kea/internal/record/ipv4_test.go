package record_test

import (
	"bytes"
	"fmt"
	"net/netip"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/leasehold/leasehold/feed/kea"
	"github.com/leasehold/leasehold/feed/kea/internal/keatest"
	"github.com/leasehold/leasehold/feed/kea/internal/record"
	"github.com/leasehold/leasehold/feed/kea/internal/scan"
	"github.com/leasehold/leasehold/feed/leasetest"
	"github.com/leasehold/leasehold/internal/test/errtest"
	ingestv1 "github.com/leasehold/leasehold/proto/ingest/v1"
)

func describe4(l *ingestv1.Lease4) string {
	return fmt.Sprintf("%x %x %d@%d %s %q %x", l.HardwareAddress, l.ClientId, l.Valid, l.Stamp, l.LinkName, l.HostName, l.RelayAgentInfo)
}

// TestIPv4FileAgreesWithKeasList: what the lease file comes to is what Kea listed at the end.
func TestIPv4FileAgreesWithKeasList(t *testing.T) {
	for dir, now := range keatest.Recorded4 {
		m, err := kea.NewMemfile(kea.Config{Files: []string{dir + "/kea-leases4.csv"}, KeaConfig: dir + "/kea-dhcp4.conf", Report: func(e *scan.LineError) { t.Error(e) }})
		errtest.Must(t, err)
		sink := leasetest.NewSink(now)
		errtest.Must(t, m.Run(t.Context(), sink))
		seen, got, want := sink.Seen(), map[string]string{}, map[string]string{}
		for p, l := range seen.Leases {
			got[p.String()] = describe4(l.V4)
		}
		for _, text := range keatest.Lines4(t, dir+"/leases.jsonl") {
			var r record.Row
			if err := record.ParseLease(scan.IPv4, []byte(text), &r); err != nil || r.RelaysFail != nil {
				t.Fatal(text, err, r.RelaysFail)
			}
			if c := record.NewChange(); r.Leased() && c.Fill(&r, 0, 0) == nil {
				want[r.Prefix.String()] = describe4(c.Message.GetUpsert4())
			}
		}
		if diff := cmp.Diff(want, got); diff != "" || len(got) < 12 {
			t.Errorf("%s: %d leases\n%s", dir, len(got), diff)
		}
		first := seen.Leases[netip.MustParsePrefix("198.51.100.10/32")].V4
		if string(first.GetRelayAgentInfo()) != "\x01\x12olt1 eth 1/1/1:101\x02\x0aline-08271\x0c\x05bng-1" || string(first.GetHostName()) != "cpe-plain" ||
			!bytes.Equal(first.GetHardwareAddress(), first.GetClientId()[1:]) || first.GetValid() != 7200 {
			t.Errorf("%s: %v", dir, first)
		}
		var links []string
		for _, l := range seen.Links {
			links = append(links, fmt.Sprint(l.Label, l.Prefixes, l.Relays, l.Pools[0], " ", len(l.Pools)))
		}
		if diff := cmp.Diff([]string{"subnet 1[198.51.100.0/25] []198.51.100.10/31 6", "subnet 2[198.51.100.128/25] []198.51.100.144/28 1",
			"subnet 3[203.0.113.0/25] []203.0.113.10/31 5", "subnet 4[203.0.113.128/26] []203.0.113.130/31 8"}, links); diff != "" || m.Condition().Notice != "" {
			t.Errorf("%s: %s\n%s", dir, m.Condition().Notice, diff)
		}
	}
}

func TestIPv4LeaseOutlivesItsBadParts(t *testing.T) {
	columns, err := record.ParseHeader([]byte(strings.TrimSpace(keatest.Header4)))
	errtest.Must(t, err)
	const good = `192.0.2.7,02:00:5e:00:53:01,01:02,60,1798294990,1,0,0,cpe,0,{ "ISC": { "relay-agent-info": "0x010161" } },0`
	for name, tc := range map[string]struct {
		old, new string
		kept     bool
	}{
		"option 82 is no hex":   {"0x010161", "0xZZ", true},
		"option 82 is too long": {"0x010161", "0x" + strings.Repeat("00", 511), true},
		"no JSON":               {"} }", "}", true},
		"client-id is no hex":   {",01:02,", ",router,", true},
		"client-id is too long": {",01:02,", "," + strings.Repeat("01", 256) + ",", true},
		"name is too long":      {"cpe", strings.Repeat("x", 256), true},
		"chaddr is too long":    {"53:01", "53" + strings.Repeat(":01", 15), true},
		"no client":             {"02:00:5e:00:53:01,01:02", ",", false},
		"IPv6":                  {"192.0.2.7", "2001:db8::7", false},
		"multicast":             {"192.0.2.7", "224.0.0.7", false},
	} {
		p := record.Parser{Columns: columns}
		err := p.Parse([]byte(strings.Replace(good, tc.old, tc.new, 1)))
		if l := p.Row.Lease4(); (err == nil) != tc.kept || tc.kept && (p.Row.RelaysFail == nil || l.Validate() != nil || !p.Row.Leased()) {
			t.Errorf("%s: %v, %v, %+v", name, err, p.Row.RelaysFail, l)
		}
	}
}
