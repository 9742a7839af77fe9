package dhcpv4

import (
	"fmt"
	"unicode/utf8"
)

// Status is the code in option 151. The numbers differ from those of DHCPv6.
type Status uint8

// The status codes (RFC 6926 6.2.2).
const (
	StatusSuccess Status = iota
	StatusUnspecFail
	StatusQueryTerminated
	StatusMalformedQuery
	StatusNotAllowed
)

// String is the name of the code as in the RFC.
func (s Status) String() string {
	if s > StatusNotAllowed {
		return fmt.Sprintf("status %d", uint8(s))
	}
	return [...]string{"Success", "UnspecFail", "QueryTerminated", "MalformedQuery", "NotAllowed"}[s]
}

// AppendStatus appends option 151. A text of more than 254 octets is cut before the character that does not fit.
func AppendStatus(dst []byte, s Status, text string) []byte {
	if n := maxValue - 1; len(text) > n {
		for n > 0 && !utf8.RuneStart(text[n]) {
			n--
		}
		text = text[:n]
	}
	return append(append(dst, byte(OptionStatusCode), byte(1+len(text)), byte(s)), text...)
}

// Status returns the code in option 151, and appends its text to dst. Without the option it is StatusSuccess; with an empty one
// StatusUnspecFail.
func (o *Options) Status(dst []byte) (s Status, text []byte) {
	start := len(dst)
	switch v, ok := o.Value(OptionStatusCode, dst); {
	case !ok:
		return StatusSuccess, dst
	case len(v) == start:
		return StatusUnspecFail, dst
	default:
		s = Status(v[start])
		return s, append(v[:start], v[start+1:]...)
	}
}

// State is the value of option 156.
type State uint8

// The states of an address (RFC 6926 6.2.7).
const (
	StateAvailable State = iota + 1
	StateActive
	StateExpired
	StateReleased
	StateAbandoned
	StateReset
	StateRemote
	StateTransitioning
)

// String is the name of the state as in the RFC, in lower case.
func (s State) String() string {
	if s < StateAvailable || s > StateTransitioning {
		return fmt.Sprintf("state %d", uint8(s))
	}
	return [...]string{"available", "active", "expired", "released", "abandoned", "reset", "remote", "transitioning"}[s-1]
}
