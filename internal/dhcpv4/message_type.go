package dhcpv4

import "fmt"

// MessageType is the value of option 53.
type MessageType uint8

// The message types of leasequery (RFC 4388 6.1, RFC 6926 6.2.1).
const (
	MessageLeasequery      MessageType = 10
	MessageLeaseUnassigned MessageType = 11
	MessageLeaseUnknown    MessageType = 12
	MessageLeaseActive     MessageType = 13 // in a request: the query of the drafts before RFC 4388
	MessageBulkLeasequery  MessageType = 14
	MessageLeasequeryDone  MessageType = 15
)

// String is the name of the type as in the RFCs.
func (t MessageType) String() string {
	if t < MessageLeasequery || t > MessageLeasequeryDone {
		return fmt.Sprintf("message type %d", uint8(t))
	}
	return [...]string{"DHCPLEASEQUERY", "DHCPLEASEUNASSIGNED", "DHCPLEASEUNKNOWN", "DHCPLEASEACTIVE", "DHCPBULKLEASEQUERY", "DHCPLEASEQUERYDONE"}[t-MessageLeasequery]
}
