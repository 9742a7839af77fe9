package jsonlines

import (
	"encoding/binary"
	"fmt"
	"net/netip"
	"strings"

	"github.com/leasehold/leasehold/fsm/binding"
	"github.com/leasehold/leasehold/internal/typed"
	ingestv1 "github.com/leasehold/leasehold/proto/ingest/v1"
	"github.com/leasehold/leasehold/protocol/dhcpv6"
)

// relayObject is one relay of a chain.
type relayObject struct {
	HopCount     *uint8         `json:"hop_count"`
	Link         string         `json:"link"`
	Peer         string         `json:"peer"`
	InterfaceID  string         `json:"interface_id"`
	RemoteID     string         `json:"remote_id"`
	RelayID      string         `json:"relay_id"`
	SubscriberID string         `json:"subscriber_id"`
	Options      []optionObject `json:"options"`
}

// optionObject is a DHCPv6 option.
type optionObject struct {
	Code uint16 `json:"code"`
	Data string `json:"data"` // hex; may be empty
}

// The sizes in octets of the header of a binding.Chain, and of each of its levels without options.
const (
	chainOctets = 16
	levelOctets = 1 + 16 + 16 + 2
)

// fillRelays puts the relay chain of a JSON line into the lease.
func (o *leaseObject) fillRelays(l *ingestv1.Lease) error {
	var err error
	if l.RelaySender, err = optionalAddress("sender", o.Sender); err != nil {
		return err
	}
	if len(o.Relays) > binding.MaxHops {
		return newFieldError("relays", "%d, want at most %d", len(o.Relays), binding.MaxHops)
	}
	octets := chainOctets
	for i := range o.Relays {
		level, err := o.Relays[i].level(fmt.Sprintf("relays[%d].", i), len(o.Relays)-1-i)
		if err != nil {
			return err
		}
		if octets += levelOctets + len(level.Options); octets > binding.MaxChain {
			return newFieldError("relays", "more than %d octets in all", binding.MaxChain)
		}
		l.Relays = append(l.Relays, level)
	}
	return nil
}

// level converts the relay to its ingest message. at is the prefix for member names in errors. hops is the default hop-count.
func (r *relayObject) level(at string, hops int) (*ingestv1.RelayLevel, error) {
	level := &ingestv1.RelayLevel{HopCount: uint32(hops)}
	if r.HopCount != nil {
		level.HopCount = uint32(*r.HopCount)
	}
	var err error
	if level.LinkAddress, err = optionalAddress(at+"link", r.Link); err != nil {
		return nil, err
	}
	if level.PeerAddress, err = optionalAddress(at+"peer", r.Peer); err != nil {
		return nil, err
	}
	for _, o := range []struct {
		code       dhcpv6.OptionCode
		name, text string
		read       func(name, text string, limit int) ([]byte, error)
	}{
		{dhcpv6.OptionInterfaceID, "interface_id", r.InterfaceID, idField},
		{dhcpv6.OptionRemoteID, "remote_id", r.RemoteID, remoteID},
		{dhcpv6.OptionSubscriberID, "subscriber_id", r.SubscriberID, idField},
		{dhcpv6.OptionRelayID, "relay_id", r.RelayID, idField},
	} {
		if o.text == "" {
			continue
		}
		value, err := o.read(at+o.name, o.text, binding.MaxChain)
		if err != nil {
			return nil, err
		}
		level.Options = appendOption(level.Options, uint16(o.code), value)
	}
	level.Options, err = appendOptions(level.Options, at+"options", r.Options, binding.MaxChain)
	return level, err
}

const enterpriseOctets = 4

// remoteID reads ENTERPRISE:HEX in a JSON line as the octets of OPTION_REMOTE_ID.
func remoteID(name, text string, limit int) ([]byte, error) {
	id, err := octetsField(typed.RemoteID, name, text, limit)
	if len(id) == enterpriseOctets {
		return nil, newFieldError(name, "0 octets behind the enterprise number")
	}
	return id, err
}

// optionalAddress parses an IPv6 address in a JSON line. It returns nil if text is empty.
func optionalAddress(name, text string) ([]byte, error) {
	if text == "" {
		return nil, nil
	}
	a, err := parseAddress(text)
	switch {
	case err != nil:
		return nil, newFieldError(name, "%w", err)
	case a.Is4() && strings.Contains(text, ":"): // a relay's message can have an IPv4-mapped address
		a = netip.AddrFrom16(a.As16())
	case !a.Is6() || a.Zone() != "":
		return nil, newFieldError(name, "%q is not an IPv6 address without zone", text)
	}
	return a.AsSlice(), nil
}

// appendOptions appends the options of a JSON line as code, length, value, up to limit octets in all.
func appendOptions(dst []byte, name string, options []optionObject, limit int) ([]byte, error) {
	for i, o := range options {
		at := fmt.Sprintf("%s[%d]", name, i)
		if o.Code == 0 {
			return nil, newFieldError(at+".code", "0 or missing")
		}
		if o.Code == uint16(dhcpv6.OptionRelayMessage) {
			return nil, newFieldError(at+".code", "%d (relay message) is not allowed", o.Code)
		}
		value, err := typed.Hex(o.Data)
		if err != nil {
			return nil, newFieldError(at+".data", "%w", err)
		}
		if len(dst)+4+len(value) > limit {
			return nil, newFieldError(at, "more than %d octets of options", limit)
		}
		dst = appendOption(dst, o.Code, value)
	}
	return dst, nil
}

func appendOption(dst []byte, code uint16, value []byte) []byte {
	dst = binary.BigEndian.AppendUint16(dst, code)
	dst = binary.BigEndian.AppendUint16(dst, uint16(len(value)))
	return append(dst, value...)
}
