package binding

import "fmt"

// Event is the type of a Change: a lease, the end of a lease, or the definition or removal of a link.
type Event uint8

// The events that a source reports.
const (
	Upsert     Event = iota + 1 // the client has this binding: insert or update it
	End                         // the client no longer has the binding
	DefineLink                  // the source's configuration has this link: add or update it
	RemoveLink                  // the source's configuration no longer has the link with this label
)

// String returns the name of the event in lower case.
func (e Event) String() string {
	switch e {
	case Upsert:
		return "upsert"
	case End:
		return "end"
	case DefineLink:
		return "define-link"
	case RemoveLink:
		return "remove-link"
	}
	return fmt.Sprintf("Event(%d)", uint8(e))
}

// Change is one report of a source (a DHCP server): a lease, the end of a lease, or the definition or removal of a link.
//
// The event decides which fields are read:
//   - Upsert reads the whole Binding.
//   - End reads Reason, and these fields of Binding: Kind, Prefix, LastTransaction (the time of the end), DUID and IAID. The stored binding
//     ends only if DUID and IAID both match. An End without a DUID matches any client, because Kea clears the DUID of a declined lease.
//     For an IPv4 lease, End also reads ClientID. Binding.Stamp is the stamp of the ended lease, or 0. Below format level 15 it must be 0.
//   - DefineLink reads Link.
//   - RemoveLink reads Link.Label.
type Change struct {
	Event   Event
	Reason  State // why the binding ended, for an End: Expired, Released, Declined or Deleted
	Binding Binding
	Link    *Link

	// ClientID is used only by an End. It is the value of option 61 of the client whose lease has ended, and may be empty. In a pair of servers, ClientID
	// distinguishes two clients with the same hardware address.
	ClientID []byte
	// Delay is used only by an End. It is for how many seconds the report was on its way from the feeder, as during an outage.
	Delay uint16
}

// Validate checks that the change may be written to the log. The error wraps ErrInvalid and names the field.
func (c *Change) Validate() error {
	switch c.Event {
	case Upsert:
		return c.Binding.Validate()
	case End:
		if c.Reason != Expired && c.Reason != Released && c.Reason != Declined && c.Reason != Deleted {
			return fmt.Errorf("%w: a source cannot report %v as the reason of an end", ErrInvalid, c.Reason)
		}
		if len(c.Binding.DUID) > MaxDUID {
			return fmt.Errorf("%w: duid of %d octets, want at most %d", ErrInvalid, len(c.Binding.DUID), MaxDUID)
		}
		if len(c.ClientID) > MaxOption4 {
			return fmt.Errorf("%w: client-id of %d octets, want at most %d", ErrInvalid, len(c.ClientID), MaxOption4)
		}
		return validateKey(c.Binding.Kind, c.Binding.Prefix)
	case DefineLink:
		if c.Link == nil {
			return fmt.Errorf("%w: define-link without link", ErrInvalid)
		}
		return c.Link.Validate()
	case RemoveLink:
		if c.Link == nil || c.Link.Label == "" || len(c.Link.Label) > MaxLinkName {
			return fmt.Errorf("%w: remove-link without a label", ErrInvalid)
		}
		return nil
	}
	return fmt.Errorf("%w: event %d", ErrInvalid, uint8(c.Event))
}

// Family returns the address family of a valid change. For a RemoveLink event, it returns AnyFamily.
func (c *Change) Family() Family {
	switch c.Event {
	case DefineLink:
		return c.Link.Family()
	case RemoveLink:
		return AnyFamily
	}
	return FamilyOf(c.Binding.Prefix.Addr())
}
