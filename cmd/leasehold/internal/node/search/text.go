package search

import (
	"encoding/binary"
	"errors"
	"fmt"
	"net/netip"
	"strings"
	"unicode/utf8"

	"github.com/leasehold/leasehold/fsm/binding"
	"github.com/leasehold/leasehold/internal/typed"
)

const (
	maxText   = 1024 // octets: the longest DUID with colons has 389
	minOctets = 3    // of hex that is searched as octets; fewer would match by chance
	macOctets = typed.MACOctets
)

// Text is all that a text may mean. Many texts have several meanings: 000c01020304 is a MAC address, and may be part of a remote-id.
type Text struct {
	address  netip.Addr
	prefix   netip.Prefix // without host bits
	mac      []byte
	octets   []byte // a DUID, or part of an identifier
	remoteID []byte // with its enterprise number
	part     []byte // the text in lower case
}

// Read says what a text may mean. Its errors never have the text, which is a customer's data.
func Read(text string) (t Text, err error) {
	switch {
	case len(text) > maxText:
		return t, fmt.Errorf("the text to search for has %d octets, at most %d are allowed", len(text), maxText)
	case !utf8.ValidString(text):
		return t, errors.New("the text to search for is not UTF-8; give such octets in hex")
	}
	text, onlyText := strings.CutPrefix(typed.Trim(text), typed.TextMark)
	if text == "" {
		return t, errors.New("the text to search for is empty")
	}
	t.part = []byte(strings.ToLower(text))
	if onlyText {
		return t, nil
	}
	if a, err := typed.Address(strings.Trim(text, "[]")); err == nil {
		t.address = a.WithZone("")
	} else if p, err := typed.Prefix(text); err == nil {
		if p != p.Masked() { // as `ip address` prints an address
			t.address = p.Addr()
		} else {
			t.prefix = p
		}
	}
	if octets := typed.MaybeHex(text); len(octets) >= minOctets && !t.address.Is4() { // 10.10.10.10 is no hex
		t.octets = octets
	}
	if len(t.octets) == macOctets {
		t.mac = t.octets
	} else if id, err := typed.RemoteID(text); err == nil && !t.address.IsValid() && strings.Count(text, ":") != len(t.octets)-1 {
		t.remoteID = id
	}
	return t, nil
}

// isDUID reports whether the octets begin with a known type of DUID (RFC 8415 11.1).
func (t *Text) isDUID() bool {
	return len(t.octets) > macOctets && t.octets[0] == 0 && t.octets[1] >= 1 && t.octets[1] <= 4
}

// Kind is what the text most likely is. It has nothing of the text, so that it may be logged.
func (t *Text) Kind() string {
	switch {
	case t.mac != nil:
		return "a MAC address"
	case t.isDUID():
		return "a DUID"
	case t.address.IsValid():
		return "an address"
	case t.prefix.IsValid():
		return "a prefix"
	}
	return "part of a name or an identifier"
}

// Readings says for people what is searched for, the likeliest meaning first.
func (t *Text) Readings() (list []string) {
	if t.mac != nil {
		list = append(list, "the MAC address "+binding.FormatDUID(t.mac))
	} else if t.isDUID() {
		list = append(list, "the DUID "+binding.FormatDUID(t.octets))
	}
	if t.address.IsValid() {
		list = append(list, fmt.Sprintf("the address %v", t.address))
	}
	if t.prefix.IsValid() {
		list = append(list, fmt.Sprintf("the prefix %v", t.prefix))
	}
	if t.remoteID != nil {
		list = append(list, fmt.Sprintf("the remote-id %x of enterprise %d", t.remoteID[4:], binary.BigEndian.Uint32(t.remoteID)))
	}
	if t.octets != nil {
		list = append(list, "octets in a DUID or an identifier")
	}
	return append(list, "part of a host name, interface-id, remote-id or subscriber-id")
}
