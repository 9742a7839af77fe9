package record_test

import (
	"bufio"
	"bytes"
	"errors"
	"maps"
	"math"
	"net/netip"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/leasehold/leasehold/feed/kea/internal/keatest"
	"github.com/leasehold/leasehold/feed/kea/internal/record"
	"github.com/leasehold/leasehold/feed/kea/internal/scan"
	"github.com/leasehold/leasehold/fsm/binding"
	"github.com/leasehold/leasehold/internal/test/errtest"
)

// fileRows is what the reader of lease files makes of the last line of each address.
func fileRows(t *testing.T, path string) map[netip.Addr]record.Row {
	t.Helper()
	file, err := os.Open(path)
	errtest.Must(t, err)
	defer file.Close()
	in := bufio.NewScanner(file)
	in.Buffer(nil, 1<<20)
	in.Scan()
	var p record.Parser
	if p.Columns, err = record.ParseHeader(bytes.Clone(in.Bytes())); err != nil {
		t.Fatal(err)
	}
	out := map[netip.Addr]record.Row{}
	for in.Scan() {
		errtest.Must(t, p.Parse(in.Bytes()))
		out[p.Row.Prefix.Addr()] = p.Row.Clone()
	}
	return out
}

func TestLeaseInJSONEqualsItsLineInTheFile(t *testing.T) {
	for _, s := range []struct {
		folder        string
		lines, leases int
		over          int // of these, leases with valid lifetime 0, which only 3.x lists
	}{{keatest.Testdata("kea-2.2"), 944, 592, 0}, {keatest.Testdata("kea-3.3"), 897, 668, 64}} {
		t.Run(filepath.Base(s.folder), func(t *testing.T) {
			file := fileRows(t, keatest.FirstLines(t, filepath.Join(s.folder, "kea-leases6.csv"), s.lines))
			want, got, over := map[string]string{}, map[string]string{}, 0
			for a, r := range file {
				want[a.String()] = keatest.RowText(r)
			}
			for _, text := range keatest.PageObjects(t, filepath.Join(s.folder, "lease6-get-page.jsonl")) {
				var r record.Row
				if err := record.ParseLease(scan.IPv6, text, &r); err != nil {
					t.Fatalf("%s: %v", text, err)
				}
				if r.Valid == 0 {
					over++
				}
				got[r.Prefix.Addr().String()] = keatest.RowText(r)
			}
			if len(got) != s.leases || over != s.over {
				t.Errorf("%d leases, %d of them over; want %d and %d", len(got), over, s.leases, s.over)
			}
			for a, r := range file {
				if _, listed := got[a.String()]; !listed && r.Valid == 0 {
					delete(want, a.String()) // removed
				}
			}
			if !maps.Equal(want, got) {
				t.Errorf("rows (-file +page):\n%.4000s", cmp.Diff(want, got))
			}
		})
	}
}

func TestLeaseInJSON(t *testing.T) {
	want := record.Row{
		Prefix: netip.MustParsePrefix("2001:db8:a100::/56"), Kind: binding.PD, DUID: []byte{0, 3, 0, 1, 2, 0, 0x5e, 0x6f, 0x0f, 0xa3}, IAID: math.MaxUint32,
		Valid: math.MaxUint32, Preferred: 3600, Expire: 1795424333 + math.MaxUint32, Subnet: []byte("300"), FQDNFwd: true, FQDNRev: true, Hostname: []byte("café."),
		Relays: []record.Relay{{Hop: 1, Link: netip.MustParseAddr("2001:db8::1"), Peer: netip.MustParseAddr("fe80::1"), Options: []byte{0, 0x12, 0, 1, 0xaa}}},
	}
	change := func(pairs ...string) string { return strings.NewReplacer(pairs...).Replace(keatest.LeaseText) }
	for name, tc := range map[string]struct {
		text string
		want func(r *record.Row)
	}{
		"page":           {keatest.LeaseText, func(*record.Row) {}},
		"expire":         {change(`"cltt":1795424333`, `"expire":6090391628`), func(*record.Row) {}},
		"expire first":   {change(`"cltt":1795424333`, `"cltt":5,"expire":6090391628`), func(*record.Row) {}},
		"other contexts": {change(`"relay-info"`, `"relays"`), func(*record.Row) {}},
		"unusable relay": {change(`fe80::1`, `fe80::x`), func(r *record.Row) { r.Relays, r.RelaysFail = nil, scan.ErrRelays }},
		"temporary":      {change(`IA_PD`, `IA_TA`), func(r *record.Row) { r.Kind, r.Prefix = binding.TA, netip.MustParsePrefix("2001:db8:a100::/128") }},
		"declined 2.2": {change(`"00:03:00:01:02:00:5e:6f:0f:a3"`, `"00"`, `"state":0`, `"state":1`), func(r *record.Row) {
			r.State, r.DUID, r.Hostname, r.Relays = record.StateDeclined, nil, nil, nil
		}},
		"declined 3.x": {change(`"00:03:00:01:02:00:5e:6f:0f:a3"`, `"00:00:00"`, `"state":0`, `"state":1`), func(r *record.Row) {
			r.State, r.DUID, r.Hostname, r.Relays = record.StateDeclined, nil, nil, nil
		}},
		"registered": {change(`"state":0`, `"state":4`), func(r *record.Row) { r.State, r.Hostname, r.Relays = record.StateRegistered, nil, nil }},
		"released": {change(`"state":0`, `"state":3`, `"valid-lft":4294967295`, `"valid-lft":0`, `"preferred-lft":3600,`, ``), func(r *record.Row) {
			r.State, r.Valid, r.Preferred, r.Expire, r.Hostname, r.Relays = record.StateReleased, 0, 0, 1795424333, nil, nil
		}},
		"a script's": {`{"ip-address":"2001:db8::7","iaid":1,"duid":"0001aa","valid-lft":60,"preferred-lft":30,"expire":100}`, func(r *record.Row) {
			*r = record.Row{Prefix: netip.MustParsePrefix("2001:db8::7/128"), DUID: []byte{0, 1, 0xaa}, IAID: 1, Valid: 60, Preferred: 30, Expire: 100}
		}},
	} {
		t.Run(name, func(t *testing.T) {
			want := want.Clone()
			tc.want(&want)
			var got record.Row
			errtest.Must(t, record.ParseLease(scan.IPv6, []byte(tc.text), &got))
			if !errors.Is(got.RelaysFail, want.RelaysFail) {
				t.Errorf("relays: %v, want %v", got.RelaysFail, want.RelaysFail)
			}
			want.RelaysFail = got.RelaysFail
			if diff := cmp.Diff(keatest.RowText(want), keatest.RowText(got)); diff != "" {
				t.Errorf("(-want +got):\n%s", diff)
			}
		})
	}
}

func TestLeaseInJSONErrorsNameTheField(t *testing.T) {
	change := func(old, new string) string { return strings.Replace(keatest.LeaseText, old, new, 1) }
	for name, tc := range map[string]struct {
		text, field string
		err         error
	}{
		"not an object":       {`[]`, "", scan.ErrJSON},
		"more behind":         {keatest.LeaseText + `,`, "", scan.ErrJSON},
		"no address":          {change(`"ip-address":"2001:db8:a100::",`, ``), "ip-address", scan.ErrAddress},
		"IPv4":                {change(`2001:db8:a100::`, `192.0.2.1`), "ip-address", scan.ErrAddress},
		"link-local":          {change(`2001:db8:a100::`, `fe80::1`), "ip-address", scan.ErrAddress},
		"address number":      {change(`"2001:db8:a100::"`, `7`), "ip-address", scan.ErrJSON},
		"everything":          {change(`"prefix-len":56`, `"prefix-len":2`), "ip-address", scan.ErrAddress},
		"prefix too long":     {change(`"prefix-len":56`, `"prefix-len":129`), "prefix-len", scan.ErrNumber},
		"no prefix length":    {change(`"prefix-len":56,`, ``), "prefix-len", record.ErrMissing},
		"no DUID":             {change(`"00:03:00:01:02:00:5e:6f:0f:a3"`, `"00:00:00"`), "duid", scan.ErrDUID},
		"odd DUID":            {change(`00:03:00:01`, `00:03:00:0`), "duid", scan.ErrDUID},
		"negative IAID":       {change(`4294967295`, `-1`), "iaid", scan.ErrNumber},
		"IAID missing":        {change(`"iaid":4294967295,`, ``), "iaid", record.ErrMissing},
		"IAID text":           {change(`"iaid":4294967295`, `"iaid":"1"`), "iaid", scan.ErrNumber},
		"lifetime missing":    {change(`,"valid-lft":4294967295`, ``), "valid-lft", record.ErrMissing},
		"lifetime 33 bits":    {change(`"valid-lft":4294967295`, `"valid-lft":4294967296`), "valid-lft", scan.ErrNumber},
		"preferred missing":   {change(`"preferred-lft":3600,`, ``), "preferred-lft", record.ErrMissing},
		"no time":             {change(`"cltt":1795424333,`, ``), "cltt", record.ErrMissing},
		"before 1970":         {change(`"cltt":1795424333`, `"expire":7`), "expire", scan.ErrNumber},
		"cltt of 33 bits":     {change(`1795424333`, `4294967296`), "cltt", scan.ErrNumber},
		"too late to run out": {change(`"cltt":1795424333`, `"expire":8589934591`), "expire", scan.ErrNumber},
		"transaction in 2107": {strings.NewReplacer(`"cltt":1795424333`, `"expire":4294967300`, `"valid-lft":4294967295`, `"valid-lft":3`).Replace(keatest.LeaseText), "expire", scan.ErrNumber},
		"cltt overflows":      {change(`1795424333`, `9223372036854775807`), "cltt", scan.ErrNumber},
		"unknown state":       {change(`"state":0`, `"state":5`), "state", scan.ErrNumber},
		"unknown type":        {change(`IA_PD`, `V4`), "type", nil},
		"subnet text":         {change(`"subnet-id":300`, `"subnet-id":"300"`), "subnet-id", scan.ErrNumber},
		"fqdn number":         {change(`"fqdn-fwd":true`, `"fqdn-fwd":1`), "fqdn-fwd", scan.ErrJSON},
		"fqdn-rev text":       {change(`"fqdn-rev":true`, `"fqdn-rev":"true"`), "fqdn-rev", scan.ErrJSON},
		"hostname null":       {change(`"caf\u00c3\u00a9."`, `null`), "hostname", scan.ErrJSON},
		"context text":        {change(`{"ISC"`, `"{}","x":{"ISC"`), "user-context", scan.ErrJSON},
		"too deep elsewhere":  {change(`"pool-id":10`, `"pool-id":`+strings.Repeat("[", 101)+strings.Repeat("]", 101)), "", scan.ErrJSON},
	} {
		t.Run(name, func(t *testing.T) {
			if tc.text == keatest.LeaseText {
				t.Fatal("the text has no mistake")
			}
			r := record.Row{IAID: 77}
			err := record.ParseLease(scan.IPv6, []byte(tc.text), &r)
			var field *scan.FieldError
			if !errors.As(err, &field) || field.Field != tc.field || (tc.err != nil && !errors.Is(err, tc.err)) {
				t.Errorf("error %v, want field %q and %v", err, tc.field, tc.err)
			}
			if r.IAID != 77 {
				t.Error("the row is touched")
			}
		})
	}
}

func TestLeaseInJSONCutShort(t *testing.T) {
	for i := range keatest.LeaseText {
		if err := record.ParseLease(scan.IPv6, []byte(keatest.LeaseText[:i]), new(record.Row)); err == nil {
			t.Errorf("%q is taken", keatest.LeaseText[:i])
		}
	}
}

func FuzzLeaseJSON(f *testing.F) {
	f.Add([]byte(keatest.LeaseText))
	for _, s := range keatest.Samples {
		for text := range slices.Chunk(keatest.PageObjects(f, filepath.Join(s.Folder, "lease6-get-page.jsonl")), 40) {
			f.Add([]byte(text[0]))
		}
	}
	f.Fuzz(func(t *testing.T, text []byte) {
		var r record.Row
		err := record.ParseLease(scan.IPv6, text, &r)
		if err != nil {
			if _, ok := errors.AsType[*scan.FieldError](err); !ok {
				t.Fatalf("error of type %T", err)
			}
			return
		}
		if !r.Prefix.IsValid() || r.Prefix.Masked() != r.Prefix || len(r.DUID) > binding.MaxDUID || len(r.Relays) > binding.MaxHops {
			t.Fatalf("bad row %s", keatest.RowText(r))
		}
		if r.Leased() {
			keatest.MustBeStorable(t, &r)
		}
		// The row owns its octets.
		before := keatest.RowText(r)
		clear(text)
		if after := keatest.RowText(r); after != before {
			t.Fatalf("changed with its text:\n%s\n%s", before, after)
		}
	})
}
