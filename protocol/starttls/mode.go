package starttls

import "fmt"

// Mode selects whether TLS on the leasequery port is off, optional or required (RFC 7653 9.1).
type Mode uint8

// The TLS modes of the leasequery port.
const (
	Off      Mode = iota // STARTTLS is refused with TLSConnectionRefused; the connection stays open without TLS
	Optional             // TLS is offered; a requestor may also query without TLS if its source address is in the policy
	Required             // a connection that does not begin with STARTTLS is closed
)

// String returns the mode as a configuration file spells it.
func (m Mode) String() string {
	switch m {
	case Off:
		return "off"
	case Optional:
		return "optional"
	case Required:
		return "required"
	}
	return fmt.Sprintf("mode %d", uint8(m))
}
