package record

import (
	"errors"
	"fmt"
	"maps"
	"net/netip"
	"testing"
	"time"

	"github.com/leasehold/leasehold/feed/kea/internal/scan"
	"github.com/leasehold/leasehold/fsm/binding"
)

type tableRow = map[string]string

const tableExpire = 1767225600 // 2026-01-01 00:00:00 UTC

// tableValues returns a row that suits both families, with some columns changed. An empty text is NULL.
func tableValues(p *TableParser, changed tableRow) (values [][]byte) {
	row := tableRow{"address": "2001:db8:100::", "duid": "000300010a0b", "hwaddr": "02000000000a", "client_id": "01aabb", "valid_lifetime": "3600",
		"expire": "2026-01-01 00:00:00", "subnet_id": "7", "pref_lifetime": "1800", "lease_type": "2", "iaid": "5", "prefix_len": "56",
		"fqdn_fwd": "t", "fqdn_rev": "f", "hostname": "a&#x2cb", "state": "0",
		"user_context": `{"ISC": {"relay-agent-info": "0x0101AA", "relay-info": [{"hop": 0, "link": "2001:db8::1", "peer": "fe80::1", "options": "0x00120001AA"}]}}`}
	if p.parser.Columns.Family == scan.IPv4 {
		row["address"] = "3325256705"
	}
	maps.Copy(row, changed)
	for _, name := range p.Names {
		if values = append(values, nil); row[name] != "" {
			values[len(values)-1] = []byte(row[name])
		}
	}
	return values
}

func TestTableParserReadsEachColumn(t *testing.T) {
	for family, want := range map[scan.Family]string{
		scan.IPv6: `2001:db8:100::/56 000300010a0b  5 3600 1800 1767225600 7 true false "a&#x2cb" 1 `,
		scan.IPv4: `198.51.100.1/32 02000000000a 01aabb 0 3600 0 1767225600 7 true false "a&#x2cb" 0 0101aa`,
	} {
		p := NewTableParser(family)
		r, err := p.Parse(tableValues(p, nil))
		got := fmt.Sprintf("%v %x %x %d %d %d %d %s %v %v %q %d %x", r.Prefix, r.DUID, r.ClientID, r.IAID, r.Valid, r.Preferred, r.Expire, r.Subnet,
			r.FQDNFwd, r.FQDNRev, r.Hostname, len(r.Relays), r.AgentInfo)
		if err != nil || got != want || r.RelaysFail != nil || p.Fraction || p.Names[0] != "address" {
			t.Errorf("got %s (%v, %v), want %s", got, err, r.RelaysFail, want)
		}
	}
}

func TestTableParserReadsTheFormsOfEachDatabase(t *testing.T) {
	p := NewTableParser(scan.IPv6)
	for _, tc := range []struct {
		row tableRow
		ok  func(*Row) bool
	}{
		{tableRow{"address": "2001:db8:100::/128"}, func(r *Row) bool { return r.Prefix.String() == "2001:db8:100::/56" }},
		{tableRow{"iaid": "-1"}, func(r *Row) bool { return r.IAID == 1<<32-1 }},
		{tableRow{"iaid": "4294967295"}, func(r *Row) bool { return r.IAID == 1<<32-1 }},
		{tableRow{"expire": "2026-01-01 00:00:00.25+00"}, func(r *Row) bool { return r.Expire == tableExpire && p.Fraction }},
		{tableRow{"expire": "2026-01-01 00:00:00+00"}, func(r *Row) bool { return r.Expire == tableExpire && !p.Fraction }},
		{tableRow{"valid_lifetime": "4294967295"}, func(r *Row) bool { return r.Valid == binding.Infinity && r.Transaction() == tableExpire }},
		{tableRow{"fqdn_fwd": "0", "fqdn_rev": "1"}, func(r *Row) bool { return !r.FQDNFwd && r.FQDNRev }},
		{tableRow{"fqdn_fwd": "", "hostname": "", "state": "", "user_context": ""}, func(r *Row) bool {
			return r.Leased() && !r.FQDNFwd && len(r.Hostname)+len(r.Relays) == 0
		}},
		{tableRow{"state": "1", "duid": "000000"}, func(r *Row) bool { return r.State == StateDeclined && len(r.DUID) == 0 }},
	} {
		if r, err := p.Parse(tableValues(p, tc.row)); err != nil || !tc.ok(r) {
			t.Errorf("%v: got %+v, %v", tc.row, r, err)
		}
	}
}

func TestTableParserNamesWhatItCannotRead(t *testing.T) {
	prefix := netip.MustParsePrefix("2001:db8:100::/56")
	p := NewTableParser(scan.IPv6)
	for _, tc := range []struct {
		column, value string
		want          Unread
	}{
		{"duid", "", Unread{prefix: time.Unix(tableExpire, 0)}},
		{"lease_type", "9", Unread{prefix: time.Unix(tableExpire, 0)}},
		{"valid_lifetime", "", Unread{prefix: {}}},
		{"expire", "infinity", Unread{prefix: {}}},
		{"expire", "0000-00-00 00:00:00", Unread{prefix: {}}},
		{"expire", "2026-01-01 00:00:00+01", Unread{prefix: {}}},
		{"address", "reserved", Unread{}},
	} {
		_, err := p.Parse(tableValues(p, tableRow{tc.column: tc.value}))
		if e, ok := errors.AsType[*scan.FieldError](err); !ok || e.Field != tc.column {
			t.Errorf("%s = %q: got the error %v", tc.column, tc.value, err)
		} else if got := p.ParseUnread(); !maps.EqualFunc(got, tc.want, time.Time.Equal) {
			t.Errorf("%s = %q: unread is %v, want %v", tc.column, tc.value, got, tc.want)
		}
	}
}

// TestTableParserAllocations: as for a line of the lease file, netip.ParseAddr needs a string for each address: the lease's, and two of its relay.
func TestTableParserAllocations(t *testing.T) {
	for _, family := range []scan.Family{scan.IPv6, scan.IPv4} {
		p := NewTableParser(family)
		values := tableValues(p, tableRow{"expire": "2026-01-01 00:00:00+00"})
		if n := testing.AllocsPerRun(100, func() {
			if _, err := p.Parse(values); err != nil {
				t.Fatal(err)
			}
		}); n > 3 {
			t.Errorf("family %v: %v allocations for a row", family, n)
		}
	}
}
