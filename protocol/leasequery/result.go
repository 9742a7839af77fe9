package leasequery

import (
	"time"

	"github.com/leasehold/leasehold/protocol/dhcpv6"
)

// Result is what the messages of an answer or a subscription have said so far.
type Result struct {
	Type        dhcpv6.QueryType
	Status      dhcpv6.Status // that refused it or ended it; Success without one
	Text        string        // of that status
	Bindings    uint64
	RelayData   bool      // whether clients come with their relay data
	DataMissing time.Time // of a subscription: when it last got this status; zero if it never did
}

// Result returns what the answer has said so far. It may be called after Close.
func (a *Answer) Result() Result {
	r := Result{Type: a.kind, Status: a.aborted.status, Text: a.aborted.text, Bindings: a.bindings, RelayData: a.relayData}
	if a.refused != nil {
		r.Status, r.Text = a.refused.status, a.refused.text
	}
	return r
}

// Result returns what the subscription has said so far. It may be called after Close.
func (s *Subscription) Result() Result {
	r := s.answer.Result()
	r.Bindings, r.DataMissing = r.Bindings+s.counted, s.lostAt
	return r
}

// Result returns what the newest answer over UDP has said.
func (b *Batch) Result() Result { return b.answer.Result() }
