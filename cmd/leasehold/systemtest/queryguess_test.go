package systemtest

import (
	"strings"
	"sync/atomic"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/leasehold/leasehold/cmd/leasehold/internal/command/query"
	"github.com/leasehold/leasehold/cmd/leasehold/internal/dev/clitest"
	"github.com/leasehold/leasehold/protocol/dhcpv6"
)

// TestGuess: what a value alone is taken for.
func TestGuess(t *testing.T) {
	const duid = "client-id 00:03:00:01:02:00:00:00:00:01, relay-id 00:03:00:01:02:00:00:00:00:01"
	for value, want := range map[string]string{
		"2001:db8::1": "address 2001:db8::1", "2001:DB8:0:0::1": "address 2001:db8::1", "2001:db8::1/128": "address 2001:db8::1",
		"00:03:00:01:02:00:00:00:00:01": duid, "00030001020000000001": duid, "00-03-00-01-02-00-00-00-00-01": duid, "0x00030001020000000001": duid, "0:3:0:1:2:0:0:0:0:1": duid,
		"00:02:00:00:7e:d9:a8:64": "client-id 00:02:00:00:7e:d9:a8:64, relay-id 00:02:00:00:7e:d9:a8:64", // an address, too
		"0:2:0:0:7e:d9:a8:64":     "address 0:2::7e:d9:a8:64",
		"2001:db8:1::/64":         "link-address 2001:db8:1::, address 2001:db8:1::",
		"2001:db8:1::7/64":        "link-address 2001:db8:1::7, address 2001:db8:1::7",
		"2001:db8:a000::/56":      "address 2001:db8:a000::, link-address 2001:db8:a000::/56",
		"32473:6f6c74":            "remote-id 32473:6f6c74",
		"192.0.2.1":               "not an IPv6 address", "192.0.2.0/24": "not an IPv6 address", "address": "needs a value", "bng-1": "put a type",
		"00:04:f2:12:34:56": "leasehold find 00:04:f2:12:34:56", "0004.f212.3456": "is a MAC address",
		"2001:db8:1000:1001": "is `::` missing?", "2001:db8:1000:1001/64": "is `::` missing?",
	} {
		questions, err := query.Guess(value)
		var got []string
		for _, q := range questions {
			got = append(got, q.Kind+" "+q.Value)
		}
		if err != nil && strings.Contains(err.Error(), want) {
			continue
		}
		if diff := cmp.Diff(want, strings.Join(got, ", ")); diff != "" || err != nil {
			t.Errorf("%s: %v (-want +got):\n%s", value, err, diff)
		}
	}
}

// TestQueryWithoutType: the command says what it understood, and asks on where a prefix is not what it is likelier to be.
func TestQueryWithoutType(t *testing.T) {
	client, none, unknown := script(t, 1, true, 0), script(t, 0, false, 0), script(t, 0, false, dhcpv6.StatusNotConfigured)
	server := fakeServer(t, func(m dhcpv6.Message) []dhcpv6.Message {
		value, _ := m.Options.First(dhcpv6.OptionLQQuery)
		q, err := dhcpv6.ParseLQQuery(value)
		if err != nil {
			t.Error(err)
		}
		switch asked := q.LinkAddress.String(); {
		case q.Type == dhcpv6.QueryByAddress && asked == "::":
			v, _ := q.Options.First(dhcpv6.OptionIAAddr)
			if v[5] == 1 { // 2001:db8:1::
				return client(m)
			}
			return none(m)
		case q.Type == dhcpv6.QueryByLinkAddress && asked == "2001:db8:2::":
			return client(m)
		case q.Type == dhcpv6.QueryByClientID:
			return none(m)
		case q.Type == dhcpv6.QueryByRelayID:
			return client(m)
		}
		return unknown(m)
	})
	for name, tc := range map[string]struct {
		args   []string
		status int
		says   string
	}{
		"an address":         {[]string{"2001:db8:1::1"}, 0, ""},
		"a link":             {[]string{"2001:db8:2::/64"}, 0, "query link-address 2001:db8:2::"},
		"a prefix of 64":     {[]string{"2001:db8:1::/64"}, 0, "query address 2001:db8:1::"},
		"a prefix of 56":     {[]string{"2001:db8:1::/56"}, 0, "query address 2001:db8:1::"},
		"a link of 56":       {[]string{"2001:db8:2::/56"}, 0, "query link-address 2001:db8:2::"},
		"nobody's":           {[]string{"2001:db8:3::/56"}, query.ExitNothing, "nothing found"},
		"a relay":            {[]string{"00:02:aa"}, 0, "query relay-id 00:02:aa"},
		"a link by a prefix": {[]string{"link-address", "2001:db8:2::/64"}, 0, ""},
		"a MAC":              {[]string{"00:0c:01:02:03:3F"}, 1, "leasehold find 00:0c:01:02:03:3f"},
		"no value":           {[]string{"address"}, 1, "address needs a value"},
	} {
		status, out, errs := clitest.Run(t, append([]string{"query", "--json", "--server", server}, tc.args...)...)
		if status != tc.status || strings.Count(out, "\n") != 1-min(status, 1) || !strings.Contains(errs, tc.says) || tc.says == "" && errs != "" {
			t.Errorf("%s: status %d, want %d and %q; printed\n%s%s", name, status, tc.status, tc.says, out, errs)
		}
	}
}

// TestWatchWithoutType: the command finds out by queries what the value is, and subscribes to that.
func TestWatchWithoutType(t *testing.T) {
	client, none, unknown := script(t, 1, true, 0), script(t, 0, false, 0), script(t, 0, false, dhcpv6.StatusNotConfigured)
	var subscribed atomic.Int32
	server := fakeServer(t, func(m dhcpv6.Message) []dhcpv6.Message {
		value, _ := m.Options.First(dhcpv6.OptionLQQuery)
		q, err := dhcpv6.ParseLQQuery(value)
		if err != nil {
			t.Error(err)
		}
		id, _ := q.Options.First(dhcpv6.OptionRelayID)
		v, _ := q.Options.First(dhcpv6.OptionIAAddr)
		switch {
		case m.Type == dhcpv6.MessageActiveLeasequery:
			subscribed.Store(int32(q.Type))
			return unknown(m) // which ends the command
		case q.LinkAddress.String() == "2001:db8:2::", len(v) > 5 && v[5] == 1, len(id) > 0:
			return client(m)
		case q.Type == dhcpv6.QueryByLinkAddress:
			return unknown(m)
		}
		return none(m)
	})
	for value, want := range map[string]struct {
		kind dhcpv6.QueryType
		says string
	}{
		"2001:db8:1::/64": {dhcpv6.QueryByAddress, "may be a client's prefix, so this is asked: watch address 2001:db8:1::\n"},
		"2001:db8:2::/64": {dhcpv6.QueryByLinkAddress, "may be a link's prefix, so this is asked: watch link-address 2001:db8:2::\n"},
		"2001:db8:2::/56": {dhcpv6.QueryByLinkAddress, "may be a link's prefix, so this is asked: watch link-address 2001:db8:2::/56\n"},
		"2001:db8:3::/64": {dhcpv6.QueryByAddress, "If you mean something else: leasehold watch link-address 2001:db8:3::\n"},
		"2001:db8:3::1":   {dhcpv6.QueryByAddress, ""},
		"00:02:aa":        {dhcpv6.QueryByRelayID, "may be a relay's DUID, so this is asked: watch relay-id 00:02:aa\n"},
	} {
		status, _, errs := clitest.Run(t, "watch", "--server", server, value)
		if kind := dhcpv6.QueryType(subscribed.Load()); status != query.ExitRefused || kind != want.kind || !strings.Contains(errs, want.says) {
			t.Errorf("%s: status %d, subscribed by %v, want %v and %q; it said\n%s", value, status, kind, want.kind, want.says, errs)
		}
	}
}
