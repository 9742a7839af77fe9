package iscdhcp

import (
	"fmt"
	"net/netip"
	"strconv"

	"github.com/leasehold/leasehold/fsm/binding"
	"github.com/leasehold/leasehold/protocol/dhcpv6"
)

// Holds is the kind of relay data that a Variable stores.
type Holds uint8

// The kinds of relay data. The first three are fields of the outermost relay's message.
const (
	LinkAddress            Holds = iota // the link-address: 16 octets
	PeerAddress                         // the peer-address: 16 octets
	HopCount                            // the hop count: 1 octet
	InterfaceID                         // the value of the Interface-Id option
	SubscriberID                        // the value of the Subscriber-Id option
	RemoteID                            // the value of the Remote-Id option, beginning with the enterprise number
	RelayID                             // the value of the Relay-Id option
	VendorOptions                       // the value of the Vendor-specific Information option, in which a CMTS names the cable modem
	ClientLinkLayerAddress              // the value of the Client Link-Layer Address option (RFC 6939)
	RelayCount                          // the number of relays, in decimal digits
)

// MaxRelays is the highest value of Variable.Relay.
const MaxRelays = binding.MaxHops

// Variable describes a variable that dhcpd stores with a lease. dhcpd's configuration sets the variable with `on commit { set NAME = … }`.
type Variable struct {
	Name  string // NAME in the set statement
	Holds Holds  // the kind of relay data in the variable
	Relay int    // the relay that added the option, from 1 (nearest to the client) to MaxRelays, as in v6relay(); 0 if Holds is no option
	Hex   bool   // the value is text from binary-to-ascii(16, 8, ":", …), not raw octets
}

// isValid reports whether v has a name, and the number of a relay exactly if it holds an option.
func (v Variable) isValid() bool {
	if v.Holds <= HopCount || v.Holds == RelayCount {
		return v.Name != "" && v.Relay == 0
	}
	return v.Name != "" && v.Holds < RelayCount && v.Relay >= 1 && v.Relay <= MaxRelays
}

// recipeRelays is the number of relays for which deploy/examples/iscdhcp sets variables.
const recipeRelays = 4

// DefaultVariables returns the variables that the configuration in deploy/examples/iscdhcp sets.
func DefaultVariables() []Variable {
	v := []Variable{
		{Name: "leasehold-link-address", Holds: LinkAddress},
		{Name: "leasehold-peer-address", Holds: PeerAddress},
		{Name: "leasehold-hop-count", Holds: HopCount},
		{Name: "leasehold-relays", Holds: RelayCount},
	}
	for i := 1; i <= recipeRelays; i++ {
		for _, o := range optionCodes {
			v = append(v, Variable{Name: fmt.Sprintf("leasehold-%s-%d", o.name, i), Holds: o.holds, Relay: i})
		}
	}
	return v
}

// The sizes in octets of the header of a binding.Chain, and of each of its levels without options.
const (
	chainHeader = 16
	levelHeader = 1 + 16 + 16 + 2
)

// optionVendorOpts is OPTION_VENDOR_OPTS (RFC 8415 21.17).
const optionVendorOpts dhcpv6.OptionCode = 17

// optionCodes lists the relay options in the order in which they are sent: by ascending code.
var optionCodes = []struct {
	holds Holds
	name  string // as dhcpd calls the option
	code  dhcpv6.OptionCode
	least int // minimum length of a valid value, in octets
}{
	{VendorOptions, "vendor-opts", optionVendorOpts, 0},
	{InterfaceID, "interface-id", dhcpv6.OptionInterfaceID, 0},
	{RemoteID, "remote-id", dhcpv6.OptionRemoteID, 4},
	{SubscriberID, "subscriber-id", dhcpv6.OptionSubscriberID, 0},
	{RelayID, "relay-id", dhcpv6.OptionRelayID, 1},
	{ClientLinkLayerAddress, "client-linklayer-addr", dhcpv6.OptionClientLinkLayer, 0},
}

// ddnsName is the variable in which dhcpd stores the name that it has registered in DNS for a client.
const ddnsName = "ddns-fwd-name"

// variableTarget identifies the field of the relay chain that a variable fills.
type variableTarget struct {
	holds Holds
	relay int
}

// scope has the values of a lease's variables.
type scope struct {
	values map[variableTarget][]byte
	name   string
	bad    *lineError // the first value that cannot be used
}

// take parses NAME = VALUE from a set statement. It ignores unknown names. A value that is not a string is recorded as an error.
func (s *scope) take(variables map[string]Variable, words []token) {
	if len(words) != 3 || !words[1].is("=") {
		return
	}
	name := string(words[0].text)
	v, ours := variables[name]
	if !ours && name != ddnsName {
		return
	}
	value, err := words[2].octets()
	if err == nil && ours && v.Hex {
		var ok bool
		if value, ok = hexOctets(value); !ok {
			err = ErrString
		}
	}
	switch {
	case err != nil:
		s.fail(newLineError(words[2], ErrRelays, name))
	case !ours:
		s.name = string(value) + "."
	default:
		if s.values == nil {
			s.values = map[variableTarget][]byte{}
		}
		s.values[variableTarget{v.Holds, v.Relay}] = value
	}
}

func (s *scope) fail(e *lineError) {
	if s.bad == nil {
		e.kept = true
		s.bad = e
	}
}

// relays returns the relays that the variables describe, outermost first. If a value is unusable, it returns no relays and an error. The rest
// of the lease is still used.
func (s *scope) relays(t token) ([]relay, *lineError) {
	n, hops := s.count(t)
	if n == 0 || s.bad != nil {
		return nil, s.bad
	}
	out := make([]relay, n)
	size := chainHeader
	for i := range out {
		number := n - i // as v6relay counts them
		out[i] = relay{hop: uint8(max(hops-i, 0)), link: netip.IPv6Unspecified(), peer: netip.IPv6Unspecified()}
		for _, o := range optionCodes {
			value, ok := s.values[variableTarget{o.holds, number}]
			if !ok {
				continue
			}
			options, err := dhcpv6.AppendOption(out[i].options, o.code, value)
			if err != nil || len(value) < o.least {
				s.fail(newLineError(t, ErrRelays, fmt.Sprintf("%v of %d octets", o.code, len(value))))
				return nil, s.bad
			}
			out[i].options = options
		}
		size += levelHeader + len(out[i].options)
	}
	if size > binding.MaxChain {
		s.fail(newLineError(t, ErrRelays, fmt.Sprintf("a chain of %d octets, at most %d", size, binding.MaxChain)))
		return nil, s.bad
	}
	out[0].link, out[0].peer = s.address(LinkAddress, t), s.address(PeerAddress, t)
	if s.bad != nil {
		return nil, s.bad
	}
	return out, nil
}

// count returns the number of relays, and the hop-count of the outermost one. The number is never lower than the highest relay that has a
// variable.
//
// The hop-count should be the number minus one (RFC 8415 19.1), but some cable relays begin at 1. So it gives the number only if dhcpd has
// stored no RelayCount, as with the block of earlier releases.
func (s *scope) count(t token) (relays, hops int) {
	for h := range s.values {
		relays = max(relays, 1, min(h.relay, MaxRelays))
	}
	digits, counted := s.values[variableTarget{RelayCount, 0}]
	if counted {
		n, err := strconv.Atoi(string(digits))
		if err != nil || n < 1 || n > MaxRelays {
			s.fail(newLineError(t, ErrRelays, fmt.Sprintf("%.16q as the number of relays", digits)))
			return 0, 0
		}
		relays = max(relays, n)
	}
	hop, known := s.values[variableTarget{HopCount, 0}]
	switch {
	case !known:
		return relays, relays - 1
	case len(hop) != 1 || !counted && hop[0] >= MaxRelays:
		s.fail(newLineError(t, ErrRelays, fmt.Sprintf("hop-count %x", hop)))
		return 0, 0
	case !counted:
		relays = max(relays, int(hop[0])+1)
	}
	return relays, int(hop[0])
}

// address returns the link-address or peer-address of the outermost relay, or :: if it is unknown.
func (s *scope) address(h Holds, t token) netip.Addr {
	value, ok := s.values[variableTarget{h, 0}]
	if !ok {
		return netip.IPv6Unspecified()
	}
	if len(value) != 16 {
		s.fail(newLineError(t, ErrRelays, fmt.Sprintf("an address of %d octets", len(value))))
		return netip.IPv6Unspecified()
	}
	return netip.AddrFrom16([16]byte(value))
}
