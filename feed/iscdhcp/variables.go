package iscdhcp

import (
	"fmt"
	"net/netip"

	"github.com/leasehold/leasehold/fsm/binding"
	"github.com/leasehold/leasehold/protocol/dhcpv6"
)

// Holds is the kind of relay data that a Variable stores.
type Holds uint8

// The kinds of relay data. The first three are fields of the outermost relay's message; the others are options that a relay has added.
const (
	LinkAddress  Holds = iota // the link-address: 16 octets
	PeerAddress               // the peer-address: 16 octets
	HopCount                  // the hop count: 1 octet
	InterfaceID               // the value of the Interface-Id option
	SubscriberID              // the value of the Subscriber-Id option
	RemoteID                  // the value of the Remote-Id option, beginning with the enterprise number
	RelayID                   // the value of the Relay-Id option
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

// recipeRelays is the number of relays for which deploy/examples/iscdhcp sets variables.
const recipeRelays = 4

// DefaultVariables returns the variables that the configuration in deploy/examples/iscdhcp sets.
func DefaultVariables() []Variable {
	v := []Variable{
		{Name: "leasehold-link-address", Holds: LinkAddress},
		{Name: "leasehold-peer-address", Holds: PeerAddress},
		{Name: "leasehold-hop-count", Holds: HopCount},
	}
	for i := 1; i <= recipeRelays; i++ {
		v = append(v, Variable{Name: fmt.Sprintf("leasehold-interface-id-%d", i), Holds: InterfaceID, Relay: i},
			Variable{Name: fmt.Sprintf("leasehold-subscriber-id-%d", i), Holds: SubscriberID, Relay: i},
			Variable{Name: fmt.Sprintf("leasehold-remote-id-%d", i), Holds: RemoteID, Relay: i},
			Variable{Name: fmt.Sprintf("leasehold-relay-id-%d", i), Holds: RelayID, Relay: i})
	}
	return v
}

// The sizes in octets of the header of a binding.Chain, and of each of its levels without options.
const (
	chainHeader = 16
	levelHeader = 1 + 16 + 16 + 2
)

// optionCodes lists the relay options in the order in which they are sent: by ascending code.
var optionCodes = []struct {
	holds Holds
	code  dhcpv6.OptionCode
	least int // minimum length of a valid value, in octets
}{
	{InterfaceID, dhcpv6.OptionInterfaceID, 0}, {RemoteID, dhcpv6.OptionRemoteID, 4}, {SubscriberID, dhcpv6.OptionSubscriberID, 0},
	{RelayID, dhcpv6.OptionRelayID, 1},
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
	n := s.count(t)
	if n == 0 || s.bad != nil {
		return nil, s.bad
	}
	out := make([]relay, n)
	size := chainHeader
	for i := range out {
		number := n - i // as v6relay counts them
		out[i] = relay{hop: uint8(number - 1), link: netip.IPv6Unspecified(), peer: netip.IPv6Unspecified()}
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

// count returns the number of relays. That is the outermost hop-count plus one, because each relay increments the hop-count (RFC 8415 19.1).
// The result is never lower than the highest relay number that has a variable.
func (s *scope) count(t token) int {
	n := 0
	for h := range s.values {
		switch h.holds {
		case HopCount:
			v := s.values[h]
			if len(v) != 1 || v[0] >= MaxRelays {
				s.fail(newLineError(t, ErrRelays, fmt.Sprintf("hop-count %x", v)))
				continue
			}
			n = max(n, int(v[0])+1)
		case LinkAddress, PeerAddress:
			n = max(n, 1)
		default:
			n = max(n, min(h.relay, MaxRelays))
		}
	}
	return n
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
