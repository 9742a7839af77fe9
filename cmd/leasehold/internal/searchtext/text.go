package searchtext

import (
	"encoding/binary"
	"encoding/hex"
	"errors"
	"fmt"
	"net/netip"
	"strings"
	"unicode/utf8"

	"github.com/leasehold/leasehold/fsm/binding"
	"github.com/leasehold/leasehold/internal/typed"
)

const (
	MaxText       = 1024 // the maximum length of a search text in octets; the longest DUID, written with colons, has 389
	MinPartOctets = 3    // the fewest octets that may match part of an identifier; fewer would match by chance, so they must match a whole identifier
	hexMark       = "0x"
	macOctets     = typed.MACOctets
)

// Text holds all possible meanings of a search text. Many texts have several: 000c01020304 is a MAC address, and may be part of a remote-id.
type Text struct {
	Address  netip.Addr
	Prefix   netip.Prefix // without host bits
	MAC      []byte
	Octets   []byte // a DUID, or part of an identifier
	RemoteID []byte // with its enterprise number
	Part     []byte // the text in lower case
}

// Read parses a search text. Its errors never contain the text, which is a customer's data.
func Read(text string) (t Text, err error) {
	switch {
	case len(text) > MaxText:
		return t, fmt.Errorf("the text to search for has %d octets, at most %d are allowed", len(text), MaxText)
	case !utf8.ValidString(text):
		return t, errors.New("the text to search for is not UTF-8; give such octets in hex")
	}
	text, onlyText := strings.CutPrefix(typed.Trim(text), typed.TextMark)
	if text == "" {
		return t, errors.New("the text to search for is empty")
	}
	t.Part = []byte(strings.ToLower(text))
	if onlyText {
		return t, nil
	}
	if a, err := typed.Address(strings.Trim(text, "[]")); err == nil {
		t.Address = a.WithZone("")
	} else if p, err := typed.Prefix(text); err == nil {
		if p != p.Masked() { // as `ip address` prints an address
			t.Address = p.Addr()
		} else {
			t.Prefix = p
		}
	} else if p, err := ParseAddress(text); err == nil && p.IsSingleIP() {
		t.Address = p.Addr()
	} else if err == nil {
		t.Prefix = p
	}
	octets := typed.MaybeHex(text)
	if len(octets) >= MinPartOctets && !t.Address.Is4() { // do not read an IPv4 address such as 10.10.10.10 as hex octets
		t.Octets = octets
	}
	if len(t.Octets) == macOctets {
		t.MAC = t.Octets
	} else if id, err := typed.RemoteID(text); err == nil && !t.Address.IsValid() && strings.Count(text, ":") != len(t.Octets)-1 {
		t.RemoteID = id
	}
	// Read a short text as hex only if it begins with "0x" or has a colon. A text such as 4711 is more likely a decimal number.
	surelyHex := strings.HasPrefix(strings.ToLower(text), hexMark) || strings.Contains(text, ":")
	if len(octets) < MinPartOctets && surelyHex {
		t.Octets = octets
	}
	return t, nil
}

// Quote returns a search text that finds "id", an identifier of an access line such as a port or a remote-id. If needed, Quote marks or encodes the identifier,
// so that Read does not take it for an address or for hex octets. Pass only a result of clientinfo.Printable.
func Quote(id string) string {
	t, err := Read(id)
	switch {
	case strings.HasPrefix(id, hexMark) && t.Octets != nil:
		return id
	case err != nil || typed.Trim(id) != id:
		return hexMark + hex.EncodeToString([]byte(id))
	case t.Address.IsValid(), t.Prefix.IsValid(), t.Octets != nil, t.RemoteID != nil, strings.HasPrefix(id, typed.TextMark):
		return typed.TextMark + id
	}
	return id
}

// isDUID reports whether the octets begin with a known type of DUID (RFC 8415 11.1).
func (t *Text) isDUID() bool {
	return len(t.Octets) > macOctets && t.Octets[0] == 0 && t.Octets[1] >= 1 && t.Octets[1] <= 4
}

// Kind returns what the text most likely is. The result contains no part of the text, so it may be logged.
func (t *Text) Kind() string {
	switch {
	case t.MAC != nil:
		return "a MAC address"
	case t.isDUID():
		return "a DUID"
	case t.Address.IsValid():
		return "an address"
	case t.Prefix.IsValid():
		return "a prefix"
	}
	return "part of a name or an identifier"
}

// Readings describes in words what is searched for, the likeliest meaning first.
func (t *Text) Readings() (list []string) {
	if t.MAC != nil {
		list = append(list, "the MAC address "+binding.FormatDUID(t.MAC))
	} else if t.isDUID() {
		list = append(list, "the DUID "+binding.FormatDUID(t.Octets))
	}
	if t.Address.IsValid() {
		list = append(list, fmt.Sprintf("the address %v", t.Address))
	}
	if t.Prefix.IsValid() {
		list = append(list, fmt.Sprintf("the prefix %v", t.Prefix))
	}
	if t.RemoteID != nil {
		list = append(list, fmt.Sprintf("the remote-id %x of enterprise %d", t.RemoteID[4:], binary.BigEndian.Uint32(t.RemoteID)))
	}
	if t.Octets != nil {
		list = append(list, "octets in a DUID or an identifier")
	}
	return append(list, "part of a host name, interface-id, remote-id or subscriber-id")
}
