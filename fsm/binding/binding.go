package binding

import (
	"errors"
	"fmt"
	"net/netip"
)

// Size limits of one binding. They limit the use of memory and the size of a log entry.
const (
	MaxDUID     = 130   // maximum octets of a DUID (RFC 8415 11.1: 2 for the type, 128 for the identifier)
	MaxOptions  = 4096  // maximum octets of the client options that are stored with a binding
	MaxLinkName = 255   // maximum octets of the name that a source gives to a link
	MaxChain    = 16384 // maximum octets of an encoded relay chain; a longer chain is omitted from the binding
	MaxHops     = 32    // maximum number of relays in a chain (RFC 8415 7.6: HOP_COUNT_LIMIT is 8; older relays used 32)
)

// ErrInvalid means that a binding, link or change is invalid and must not be stored. Every validation error wraps it.
var ErrInvalid = errors.New("invalid")

// LinkID is the number of a link in the replicated link table. Numbers are assigned in the order of the log. 0 means no link.
type LinkID uint32

// Key identifies a binding: no two active bindings have the same key. Addresses and delegated prefixes are separate name spaces.
type Key struct {
	Prefix    netip.Prefix // an IPv6 prefix without host bits; /128 for an address, /32 for an IPv4 address
	Delegated bool         // whether this is a delegated prefix
}

// String returns the address of the binding, or its prefix with the length.
func (k Key) String() string {
	if k.Delegated {
		return k.Prefix.String()
	}
	return k.Prefix.Addr().String()
}

// Binding is a lease of one address or delegated prefix, as a source reports it. Its slices may share memory with a buffer that belongs to
// the creator of the Binding.
type Binding struct {
	Kind            Kind
	Prefix          netip.Prefix // the leased prefix or address; an IPv6 address (NA, TA) has length 128, an IPv4 address 32 (see Lease4)
	DUID            []byte       // the client's id: 1 to MaxDUID opaque octets
	IAID            uint32
	Preferred       uint32 // preferred lifetime in seconds, counted from LastTransaction; may be Infinity
	Valid           uint32 // valid lifetime in seconds, counted from LastTransaction; at least 1, may be Infinity
	LastTransaction Time   // when the client last spoke to its server, in cluster time (RFC 5007 4.3.4)
	Stamp           uint32 // time of the last transaction by the source's clock, in seconds modulo 2^32; 0 if unknown
	LinkName        []byte // the name that the source uses for the link; empty if the source sent no name
	Chain           Chain  // the relays that forwarded the client's message; empty if there were none, or if they are unknown
	Options         []byte // the client's DHCPv6 options in their original order, each encoded as code, length and value
}

// Key returns the address or delegated prefix that identifies the binding.
func (b *Binding) Key() Key { return Key{Prefix: b.Prefix, Delegated: b.Kind == PD} }

// Validate checks that the binding may be stored. The error wraps ErrInvalid and names the field.
func (b *Binding) Validate() error {
	if err := validateKey(b.Kind, b.Prefix); err != nil {
		return err
	}
	switch {
	case len(b.DUID) == 0 || len(b.DUID) > MaxDUID:
		return fmt.Errorf("%w: duid of %d octets, want 1 to %d", ErrInvalid, len(b.DUID), MaxDUID)
	case b.Valid == 0:
		return fmt.Errorf("%w: valid lifetime 0", ErrInvalid)
	case len(b.LinkName) > MaxLinkName:
		return fmt.Errorf("%w: link name of %d octets, want at most %d", ErrInvalid, len(b.LinkName), MaxLinkName)
	case len(b.Options) > MaxOptions:
		return fmt.Errorf("%w: client options of %d octets, want at most %d", ErrInvalid, len(b.Options), MaxOptions)
	}
	if err := validateOptions(b.Options); err != nil {
		return fmt.Errorf("client options: %w", err)
	}
	if b.Prefix.Addr().Is4() {
		return b.validate4()
	}
	return b.Chain.Validate()
}

func validateKey(k Kind, p netip.Prefix) error {
	switch {
	case k > PD:
		return fmt.Errorf("%w: kind %d", ErrInvalid, uint8(k))
	case k == NA && p.Addr().Is4() && p.IsSingleIP():
		return validateAddress4(p.Addr())
	case !p.IsValid() || !p.Addr().Is6() || p.Addr().Is4In6() || p.Addr().Zone() != "":
		return fmt.Errorf("%w: prefix %v is not IPv6", ErrInvalid, p)
	case p != p.Masked():
		return fmt.Errorf("%w: prefix %v has bits set after its length", ErrInvalid, p)
	case k != PD && p.Bits() != 128:
		return fmt.Errorf("%w: an address needs length 128, not %d", ErrInvalid, p.Bits())
	case !isGlobal(p.Addr()):
		return fmt.Errorf("%w: %v is not a global unicast prefix", ErrInvalid, p)
	}
	return nil
}
