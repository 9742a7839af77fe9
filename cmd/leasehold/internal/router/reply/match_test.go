package reply

import (
	"fmt"
	"net/netip"
	"testing"
	"time"

	lq "github.com/leasehold/leasehold/protocol/leasequery/leasequerytest"
)

func message(kind, id byte, duid string, options ...[]byte) []byte {
	return lq.Cat([]byte{kind, 0, 0, id}, lq.Opt(1, []byte(duid)), lq.Cat(options...))
}

func relayed(kind byte, link, peer string, inner []byte) []byte {
	return lq.Cat([]byte{kind, 0}, lq.Addr(link), lq.Addr(peer), lq.Opt(18, []byte{7}), lq.Opt(9, inner))
}

func grants(valid uint32) []byte {
	ia := make([]byte, iaHeader)
	return lq.Cat(lq.Opt(25, ia, lq.IAPrefix("2001:db8:8000::/56", 0, valid)), lq.Opt(3, ia, lq.IAAddr("2001:db8:1::a", 0, valid)))
}

func TestReplyIsPairedWithItsRequest(t *testing.T) {
	const link, peer, found = "2001:db8:1::1", "fe80::a", "a [2001:db8:8000::/56] [2001:db8:1::a/128] from 2 and 1, "
	request, reply := message(3, 1, "a"), message(7, 1, "a", grants(60))
	for name, c := range map[string]struct {
		request, reply []byte
		after          time.Duration
		want           string
	}{
		"a Request":                {request, relayed(13, link, peer, reply), 0, found + "[{2001:db8:1::1 fe80::a [7]}]"},
		"a slow server":            {request, relayed(13, link, peer, reply), requestAge + time.Second, found + "[{2001:db8:1::1 fe80::a [7]}]"},
		"a further relay":          {relayed(12, "::", "fe80::b", request), relayed(13, link, peer, relayed(13, "::", "fe80::b", reply)), 0, found + "[{2001:db8:1::1 fe80::a [7]} {:: fe80::b [7]}]"},
		"no request":               {nil, relayed(13, link, peer, reply), 0, ""},
		"another transaction":      {message(3, 2, "a"), relayed(13, link, peer, reply), 0, ""},
		"another client":           {message(3, 1, "b"), relayed(13, link, peer, reply), 0, ""},
		"another peer":             {request, relayed(13, link, "fe80::b", reply), 0, ""},
		"an Advertise":             {request, relayed(13, link, peer, message(2, 1, "a", grants(60))), 0, ""},
		"no lifetime":              {request, relayed(13, link, peer, message(7, 1, "a", grants(0))), 0, ""},
		"a Reply in Relay-Forward": {request, relayed(12, link, peer, reply), 0, ""},
		"a Reply without a relay":  {request, reply, 0, ""},
	} {
		m := newMatcher()
		var got string
		asked := time.Now()
		m.take(c.request, netip.MustParseAddr(peer), arrival{2, asked})
		if e := m.take(c.reply, netip.MustParseAddr("2001:db8::10"), arrival{1, asked.Add(c.after)}); e != nil {
			got = fmt.Sprintf("%s %v %v from %d and %d, %v", e.DUID, e.Prefixes, e.Addresses, e.Client, e.Server, e.Levels)
		}
		if got != c.want {
			t.Errorf("%s: %q, want %q", name, got, c.want)
		}
	}
}

func TestRequestsAreBounded(t *testing.T) {
	m := newMatcher()
	now := time.Now()
	for n := range 3 * mostRequests {
		m.take(message(1, 1, fmt.Sprint(n)), netip.MustParseAddr("fe80::a"), arrival{2, now})
	}
	if n := len(m.newer) + len(m.older); n > 2*mostRequests {
		t.Errorf("%d requests are remembered", n)
	}
}

func FuzzTake(f *testing.F) {
	f.Add(message(3, 1, "a"), relayed(13, "2001:db8:1::1", "fe80::a", message(7, 1, "a", grants(60))))
	f.Fuzz(func(t *testing.T, request, reply []byte) {
		m := newMatcher()
		m.take(request, netip.MustParseAddr("fe80::a"), arrival{})
		if e := m.take(reply, netip.Addr{}, arrival{}); e != nil && (len(e.Levels) == 0 || len(e.DUID) == 0) {
			t.Errorf("the table cannot take %+v", e)
		}
	})
}
