package upstream

import (
	"net/netip"
	"time"

	"github.com/leasehold/leasehold/fsm/binding"
	"github.com/leasehold/leasehold/protocol/requestor"
)

// reportedBinding is one binding of a message, compared with the table.
type reportedBinding struct {
	lease
	key         bindingKey
	ended       bool
	old         entry // the known entry, if sameClient or otherClient is set
	sameClient  bool  // whether the table has the binding for this client
	otherClient bool  // whether the table has the binding for another client
	same        bool  // whether the valid and the preferred lifetime end at the same times as in the field old
}

// answerSource describes the query or subscription from which a message comes.
type answerSource struct {
	query   int       // index of the query, or of the subscription
	link    int       // index of the link that was asked about, or noLink
	live    bool      // whether the message comes from a subscription; there, a lifetime of 0 means that the binding has ended
	asked   time.Time // when the query was asked; zero for a subscription
	run     uint32    // number of the connection or bulk answer that carried the message (see table.released); 0 if unknown
	guessed bool      // whether an end is only inferred, because a bulk answer lacks the binding; the server may have lost the binding instead
}

// message holds the data of one client from the server's answer, and the values that apply to all bindings of that client.
type message struct {
	*requestor.Client
	answerSource
	now    int64 // when the server built the message, in seconds since 1970; on the server's clock if the message has a base time
	skew   int64 // the server's clock minus this machine's, in milliseconds
	jitter int64
	client uint64
	relay  uint64
	on     int16 // number of the link that the client is on, or noLink
}

// noDUID reports whether duid is a placeholder for a missing DUID, as in Kea's declined leases.
func noDUID(duid []byte) bool {
	return string(duid) == "\x00" || string(duid) == "\x00\x00\x00"
}

// newMessage returns the message for the client c, with the reference time for its ages.
func (t *changeWriter) newMessage(c *requestor.Client, from answerSource) message {
	m := message{Client: c, answerSource: from, client: t.source.known.client(c.DUID), relay: t.source.known.relay(c), now: time.Now().Unix(), jitter: arrivalJitter}
	if c.HasBaseTime {
		skew, _ := t.source.clock.skew()
		m.now, m.skew, m.jitter = epoch2000+int64(c.BaseTime), skew.Milliseconds(), baseJitter
	}
	return m
}

// collect reads the bindings of m into t.reported.
func (t *changeWriter) collect(m *message) {
	t.reported = t.reported[:0]
	for _, a := range m.Addresses {
		t.collectOne(m, netip.PrefixFrom(a.Address, 128), false, a.Preferred, a.Valid)
	}
	for _, p := range m.Prefixes {
		t.collectOne(m, p.Prefix, true, p.Preferred, p.Valid)
	}
}

func (t *changeWriter) collectOne(m *message, p netip.Prefix, delegated bool, preferred, valid uint32) {
	if err := validateBinding(p, delegated, m.DUID); err != nil {
		t.source.refuse(m.Client, p, err)
		return
	}
	last := m.now - int64(m.LastTransaction)
	if last < 0 {
		t.source.refuse(m.Client, p, errTime)
		t.source.leftOut.Add(p, time.Now().Add(time.Duration(valid)*time.Second))
		return
	}
	t.source.leftOut.Remove(p)
	n := reportedBinding{key: keyOf(p, delegated), ended: valid == 0, lease: lease{last, granted(valid, m.LastTransaction), granted(min(preferred, valid), m.LastTransaction)}}
	if old, ok := t.source.known.entries[n.key]; ok {
		n.old, n.sameClient, n.otherClient = old, old.client == m.client, old.client != m.client
		if n.sameClient && !n.ended && old.revived(n.lease, m.jitter) {
			n.preferred = 0
		}
		n.same = n.sameClient && !n.ended && old.sameEnds(n.lease, m.now, m.jitter)
	}
	t.reported = append(t.reported, n)
}

// granted returns the lifetime that the server granted, from the remaining time and the age of the transaction, in seconds. Some servers (Kea)
// also subtract the age from an infinite lifetime.
func granted(remains, ago uint32) uint32 {
	if remains == 0 {
		return 0
	}
	sum := uint64(remains) + uint64(ago)
	if remains == binding.Infinity || remains > 1<<31 && sum >= uint64(binding.Infinity-arrivalJitter) {
		return binding.Infinity
	}
	return uint32(min(sum, uint64(binding.Infinity-1)))
}
