package jsonlines

import (
	"bytes"
	"encoding/json"
	"math"
	"net/netip"

	"github.com/leasehold/leasehold/fsm/binding"
	"github.com/leasehold/leasehold/internal/typed"
	ingestv1 "github.com/leasehold/leasehold/proto/ingest/v1"
)

// key4Object has the members that identify an IPv4 address and its client, and the age of the change.
type key4Object struct {
	Change       string   `json:"change"`
	Address      string   `json:"address"`
	MAC          string   `json:"mac"`
	HardwareType whole    `json:"hardware_type"`
	ClientID     string   `json:"client_id"`
	AgeSeconds   *seconds `json:"age_seconds"`
	Source       string   `json:"source"` // as in keyObject
	State        string   `json:"state"`
}

// lease4Object is a lease of DHCPv4.
type lease4Object struct {
	key4Object
	Valid           *whole   `json:"valid"`
	LastTransaction *seconds `json:"last_transaction"`
	Link            string   `json:"link"`
	RelayAgentInfo  string   `json:"relay_agent_info"`
	CircuitID       string   `json:"circuit_id"`
	RemoteID        string   `json:"remote_id"`
	RelayID         string   `json:"relay_id"`
	HostName        string   `json:"host_name"`
	VendorClass     string   `json:"vendor_class"`
}

// end4Object is the end of a lease of DHCPv4.
type end4Object struct {
	key4Object
	Reason string   `json:"reason"`
	Ended  *seconds `json:"ended"`
}

// memberAddress parses the member "address", which decides what other members a line may have. It returns the zero Addr if the member is not a
// string.
func memberAddress(member json.RawMessage) (netip.Addr, error) {
	var text string
	if json.Unmarshal(member, &text) != nil || text == "" {
		return netip.Addr{}, nil
	}
	return parseAddress(text)
}

func parseLease4(octets []byte, a netip.Addr) (line, error) {
	var o lease4Object
	if err := decode(octets, &o, true); err != nil {
		return line{}, err
	}
	l := &ingestv1.Lease4{Address: a.AsSlice(), HardwareType: uint32(o.HardwareType), LinkName: o.Link, HostName: []byte(o.HostName), VendorClass: []byte(o.VendorClass)}
	var err error
	if l.HardwareAddress, l.ClientId, err = o.client(a); err != nil {
		return line{}, err
	}
	switch {
	case l.HardwareAddress == nil && l.ClientId == nil:
		return line{}, newFieldError("mac", "missing: give mac, client_id or both")
	case len(o.HostName) > binding.MaxOption4:
		return line{}, newFieldError("host_name", "%d octets, want at most %d", len(o.HostName), binding.MaxOption4)
	case len(o.VendorClass) > binding.MaxOption4:
		return line{}, newFieldError("vendor_class", "%d octets, want at most %d", len(o.VendorClass), binding.MaxOption4)
	}
	if err := checkLease(o.Valid, o.State, o.Link); err != nil {
		return line{}, err
	}
	l.Valid = uint32(*o.Valid)
	if l.RelayAgentInfo, err = o.relayAgentInfo(); err != nil {
		return line{}, err
	}
	at, err := parseWhen(o.AgeSeconds, o.LastTransaction, "last_transaction")
	return line{change: &ingestv1.Change{Change: &ingestv1.Change_Upsert4{Upsert4: l}}, at: at}, err
}

func parseEnd4(octets []byte, a netip.Addr) (line, error) {
	var o end4Object
	if err := decode(octets, &o, true); err != nil {
		return line{}, err
	}
	e := &ingestv1.End4{Address: a.AsSlice(), HardwareType: uint32(o.HardwareType)}
	var err error
	if e.HardwareAddress, e.ClientId, err = o.client(a); err != nil {
		return line{}, err
	}
	if e.Reason, err = parseReason(o.Reason); err != nil {
		return line{}, err
	}
	at, err := parseWhen(o.AgeSeconds, o.Ended, "ended")
	return line{change: &ingestv1.Change{Change: &ingestv1.Change_End4{End4: e}}, at: at}, err
}

// client validates the address, and parses the client's identifiers. An identifier that the line lacks is nil.
func (o *key4Object) client(a netip.Addr) (mac, clientID []byte, err error) {
	if err := (&binding.Lease4{Address: a, ClientID: []byte{0}}).Validate(); err != nil {
		return nil, nil, newFieldError("address", "%w", err)
	}
	if o.HardwareType > math.MaxUint8 {
		return nil, nil, newFieldError("hardware_type", "%d, want at most %d", o.HardwareType, math.MaxUint8)
	}
	if o.MAC != "" {
		if mac, err = typed.MAC(o.MAC); err != nil {
			return nil, nil, newFieldError("mac", "%w", err)
		}
	}
	clientID, err = identifier("client_id", o.ClientID, binding.MaxOption4)
	return mac, clientID, err
}

// relayAgentInfo returns the value of option 82. The line gives either the whole option, or single sub-options. If it gives both, they must
// agree.
func (o *lease4Object) relayAgentInfo() (info []byte, err error) {
	if o.RelayAgentInfo != "" {
		if info, err = octetsField(typed.Hex, "relay_agent_info", o.RelayAgentInfo, binding.MaxRelayAgentInfo); err != nil {
			return nil, err
		}
	}
	for _, sub := range []struct {
		code       uint8
		name, text string
	}{
		{binding.SubOptionCircuitID, "circuit_id", o.CircuitID}, {binding.SubOptionRemoteID, "remote_id", o.RemoteID}, {binding.SubOptionRelayID, "relay_id", o.RelayID},
	} {
		value, err := identifier(sub.name, sub.text, math.MaxUint8)
		switch {
		case err != nil:
			return nil, err
		case value == nil:
		case o.RelayAgentInfo != "":
			if !bytes.Equal(value, binding.SubOption(info, sub.code)) {
				return nil, newFieldError(sub.name, "differs from sub-option %d in relay_agent_info: give only one of them", sub.code)
			}
		case len(info)+2+len(value) > binding.MaxRelayAgentInfo:
			return nil, newFieldError(sub.name, "option 82 would have more than %d octets", binding.MaxRelayAgentInfo)
		default:
			info = append(append(info, sub.code, byte(len(value))), value...)
		}
	}
	return info, nil
}

// identifier is like idField, but returns nil for a missing member.
func identifier(name, written string, limit int) ([]byte, error) {
	if written == "" {
		return nil, nil
	}
	return idField(name, written, limit)
}
