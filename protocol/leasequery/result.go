package leasequery

import (
	"time"

	"github.com/leasehold/leasehold/protocol/dhcpv6"
)

// Result summarizes what an answer or a subscription has sent so far.
type Result struct {
	Type        dhcpv6.QueryType
	Status      dhcpv6.Status // the status code with which the query was refused or ended; Success if no such code was sent
	Text        string        // the message text of Status
	Bindings    uint64
	RelayData   bool      // whether relay data is included with the clients
	DataMissing time.Time // when a subscription last sent DataMissing; zero if it never did
}

// Result returns a summary of what the answer has sent so far. It may be called after Close.
func (a *Answer) Result() Result {
	r := Result{Type: a.kind, Status: a.aborted.status, Text: a.aborted.text, Bindings: a.bindings, RelayData: a.relayData}
	if a.refused != nil {
		r.Status, r.Text = a.refused.status, a.refused.text
	}
	return r
}

// Result returns a summary of what the subscription has sent so far. It may be called after Close.
func (s *Subscription) Result() Result {
	r := s.answer.Result()
	r.Bindings, r.DataMissing = r.Bindings+s.counted, s.lostAt
	return r
}

// Result returns a summary of the batch's most recent answer.
func (b *Batch) Result() Result { return b.answer.Result() }
