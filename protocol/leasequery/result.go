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

// newResult returns a Result. status may be nil.
func newResult(kind dhcpv6.QueryType, status *refusal, bindings uint64, relayData bool) Result {
	r := Result{Type: kind, Bindings: bindings, RelayData: relayData}
	if status != nil {
		r.Status, r.Text = status.Status, status.Text
	}
	return r
}

// counts says how many clients and bindings have been sent.
type counts struct{ clients, bindings uint64 }

func (c *counts) add(clients, bindings int) {
	c.clients += uint64(clients)
	c.bindings += uint64(bindings)
}
