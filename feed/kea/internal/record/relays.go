package record

import (
	"bytes"
	"fmt"
	"net/netip"

	"github.com/leasehold/leasehold/feed/kea/internal/scan"
	"github.com/leasehold/leasehold/fsm/binding"
	"github.com/leasehold/leasehold/protocol/dhcpv6"
)

// Relay is one relay's part of a lease's extended information.
type Relay struct {
	Hop        uint8
	Link, Peer netip.Addr
	Options    []byte // code, length, value triples
}

// UserContext reads the JSON of a lease's user context for the relay data in it:
//
//	2.2:  {"ISC": {"relays":     [{"hop": 1, "link": "2001:db8::1", "options": "0x0012…", "peer": "fe80::1"}, …]}}
//	2.4:  {"ISC": {"relay-info": [{… the same …, "relay-id": "0002…", "remote-id": "00007ED9…"}, …]}}
//
// The outermost relay is first. relay-id and remote-id are ignored, because options has them in both releases.
type UserContext struct {
	json      scan.Reader
	text      []byte  // the user context with its escapes decoded
	Relays    []Relay // reused
	AgentInfo []byte  // of IPv4; reused
	octets    []byte  // the buffer for the options of all relays
	Problem   error   // why the relay data cannot be used; the JSON itself is valid
	current   bool    // Relays came from "relay-info", the key that Kea uses since 2.4
	checkOnly bool    // only the syntax of the JSON is checked
}

// Parse parses the escaped column user_context. It returns an error only for invalid JSON. For invalid relay data it sets Problem, and Relays is empty.
func (u *UserContext) Parse(escaped []byte) (err error) {
	if len(escaped) == 0 {
		u.reset()
		return nil
	}
	u.text = scan.AppendUnescaped(u.text[:0], escaped)
	return u.read(u.text)
}

func (u *UserContext) reset() {
	u.AgentInfo = u.AgentInfo[:0]
	u.Relays, u.octets, u.Problem, u.current = u.Relays[:0], u.octets[:0], nil, false
}

// read works like Parse, but for a text that has no CSV escapes.
func (u *UserContext) read(text []byte) error {
	u.reset()
	u.json.Src, u.json.Pos, u.json.Depth = text, 0, 0
	if err := u.json.Object(u.top); err != nil {
		return err
	}
	if err := u.json.End(); err != nil {
		return err
	}
	if u.Problem == nil {
		u.Problem = u.checkChain()
	}
	if u.Problem != nil {
		u.Relays = u.Relays[:0]
	}
	return nil
}

func (u *UserContext) top(key []byte) error {
	if !u.checkOnly && string(key) == "ISC" && u.json.Next() == '{' {
		return u.json.Object(u.isc)
	}
	return u.json.Skip()
}

func (u *UserContext) isc(key []byte) error {
	if string(key) == "relay-agent-info" {
		return u.agentInfo()
	}
	current := string(key) == "relay-info"
	if (!current && string(key) != "relays") || (u.current && !current) {
		return u.json.Skip()
	}
	u.Relays, u.octets, u.Problem, u.current = u.Relays[:0], u.octets[:0], nil, current
	if u.json.Next() != '[' {
		u.noteProblem("%s is not a list", key)
		return u.json.Skip()
	}
	return u.json.Array(u.relay)
}

// noteProblem stores the first error in the relay data.
func (u *UserContext) noteProblem(format string, args ...any) {
	if u.Problem == nil {
		u.Problem = fmt.Errorf("%w: "+format, append([]any{scan.ErrRelays}, args...)...)
	}
}

func (u *UserContext) relay() error {
	if u.json.Next() != '{' {
		u.noteProblem("a relay is not an object")
		return u.json.Skip()
	}
	u.Relays = append(u.Relays, Relay{})
	seen := 0
	err := u.json.Object(func(key []byte) error {
		this := &u.Relays[len(u.Relays)-1]
		switch string(key) {
		case "hop":
			seen |= 1
			return u.hop(this)
		case "link":
			seen |= 2
			return u.address(&this.Link, "link")
		case "peer":
			seen |= 4
			return u.address(&this.Peer, "peer")
		case "options":
			return u.options(this)
		}
		return u.json.Skip()
	})
	if err == nil && seen != 7 {
		u.noteProblem("a relay without hop, link or peer")
	}
	return err
}

func (u *UserContext) hop(this *Relay) error {
	start := u.json.Pos
	v, err := u.json.Unsigned(255)
	if err != nil {
		u.json.Pos = start
		u.noteProblem("hop is not a number from 0 to 255")
		return u.json.Skip()
	}
	this.Hop = uint8(v)
	return nil
}

// string reads a string. It skips a value of another type, and ok is then false.
func (u *UserContext) string(key string) (text []byte, ok bool, err error) {
	if u.json.Next() != '"' {
		u.noteProblem("%s is not a string", key)
		return nil, false, u.json.Skip()
	}
	text, err = u.json.String()
	return text, err == nil, err
}

func (u *UserContext) address(into *netip.Addr, key string) error {
	text, ok, err := u.string(key)
	if !ok {
		return err
	}
	if *into, ok = scan.ParseAddr(text); !ok {
		u.noteProblem("%s %q is not an IPv6 address", key, scan.Clip(text))
	}
	return nil
}

func (u *UserContext) options(this *Relay) error {
	text, ok, err := u.string("options")
	if !ok {
		return err
	}
	start := len(u.octets)
	if u.octets, ok = binding.AppendHex(u.octets, text); !ok || (!bytes.HasPrefix(text, []byte("0x")) && len(text) > 0) {
		u.noteProblem("options %q are not hex with 0x before it", scan.Clip(text))
		return nil
	}
	this.Options = u.octets[start:len(u.octets):len(u.octets)]
	return nil
}

// checkChain checks the relay data against the limits of a binding.
func (u *UserContext) checkChain() error {
	if len(u.Relays) > binding.MaxHops {
		return fmt.Errorf("%w: %d relays, at most %d", scan.ErrRelays, len(u.Relays), binding.MaxHops)
	}
	const header, level = 16, 1 + 16 + 16 + 2 // binding.Chain
	size := header + level*len(u.Relays) + len(u.octets)
	if size > binding.MaxChain {
		return fmt.Errorf("%w: chain of %d octets, at most %d", scan.ErrRelays, size, binding.MaxChain)
	}
	for i := range u.Relays {
		options := dhcpv6.Options(u.Relays[i].Options)
		if err := options.Validate(); err != nil {
			return fmt.Errorf("%w: options of relay %d: %w", scan.ErrRelays, i, err)
		}
		if options.Count(dhcpv6.OptionRelayMessage) > 0 {
			return fmt.Errorf("%w: options of relay %d hold a relay message", scan.ErrRelays, i)
		}
	}
	return nil
}
