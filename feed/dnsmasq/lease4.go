package dnsmasq

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"math"
	"net/netip"
	"strconv"
	"strings"

	"github.com/leasehold/leasehold/feed/internal/lease4"
	"github.com/leasehold/leasehold/fsm/binding"
)

var (
	errAddress4 = errors.New("not an IPv4 address that a client can have")
	errHardware = errors.New("not a hardware address")
)

// parseLine4 is like parseLine, but parses a DHCPv4 lease. The fields are: expiry, hardware address, address, name or *, client-id or *.
func parseLine4(line string) (l lease, ok bool, err error) {
	fields := strings.Fields(line)
	switch {
	case len(fields) == 0, fields[0] == "duid", fields[0] == "vendorclass", fields[0] == "agent-info", len(fields) > 2 && strings.Contains(fields[2], ":"):
		return lease{}, false, nil
	case len(fields) < 3:
		return lease{}, false, fmt.Errorf("%w: %d, want 5", ErrFields, len(fields))
	case len(fields) == 4 && isIPv4(fields[1]): // an Ethernet client without chaddr
		fields = []string{fields[0], "", fields[1], fields[2], fields[3]}
	}
	if l.address, err = parseAddress4(fields[2]); len(fields) != 5 {
		return l, false, errors.Join(err, fmt.Errorf("%w: %d, want 5", ErrFields, len(fields)))
	}
	var errExpiry error
	l.expires, errExpiry = parseExpiry(fields[0])
	if err = cmp.Or(err, errExpiry, l.setClient4(fields[1], fields[4])); err != nil {
		return lease{address: l.address}, false, err
	}
	if fields[3] != "*" {
		l.name = fields[3]
	}
	return l, true, nil
}

// parseOptionLine reads a line "agent-info ADDRESS HEX" or "vendorclass ADDRESS HEX", with the value of option 82 or 60. dnsmasq writes these lines
// after all leases, if it has the setting leasequery. Other lines are ignored.
func (s *parsedFile) parseOptionLine(line []byte) {
	info := bytes.HasPrefix(line, []byte("agent-info "))
	if !info && !bytes.HasPrefix(line, []byte("vendorclass ")) {
		return
	}
	fields := strings.Fields(string(line))
	if len(fields) != 3 {
		return
	}
	a, _ := netip.ParseAddr(fields[1])
	l, leased := s.leases[a]
	value, ok := binding.AppendHex(nil, fields[2])
	switch {
	case !leased || !a.Is4() || !ok:
		return
	case !info:
		l.vendor, l.vendorFromFile = string(value), true
	default:
		l.info, l.infoFromFile = string(wholeSubOptions(value)), true
	}
	s.leases[a] = l
}

// wholeSubOptions returns the value of option 82. If the last sub-option is truncated, it is removed.
func wholeSubOptions(info []byte) []byte {
	n := 0
	for n+2 <= len(info) && n+2+int(info[n+1]) <= len(info) {
		n += 2 + int(info[n+1])
	}
	return info[:n]
}

func parseAddress4(text string) (netip.Addr, error) {
	a, err := netip.ParseAddr(text)
	if err != nil || !lease4.Leasable(a) {
		return netip.Addr{}, fmt.Errorf("%w: %.60q", errAddress4, text)
	}
	return a, nil
}

// setClient4 parses the hardware address and the client-id. Unless the hardware type is Ethernet, the address begins with the type in hex and
// "-". An unusable client-id is ignored.
func (l *lease) setClient4(hardware, clientID string) error {
	kind, text, typed := strings.Cut(hardware, "-")
	if !typed {
		kind, text = "1", hardware
	}
	number, err := strconv.ParseUint(kind, 16, 8)
	address, ok := binding.AppendHex(nil, text)
	id, isHex := binding.AppendHex(nil, clientID)
	if !isHex || len(id) > binding.MaxOption4 {
		id = nil
	}
	l.duid, l.clientID = string(binding.AppendDUID4(nil, uint8(number), address, id)), string(id)
	if err != nil || !ok || len(address) > binding.MaxHardwareAddress || l.duid == "" {
		return fmt.Errorf("%w: %.60q", errHardware, hardware)
	}
	return nil
}

// lease4 converts the lease to the cluster's type for DHCPv4.
func (l *lease) lease4() *binding.Lease4 {
	v := binding.ReadLease4(l.address, []byte(l.duid), nil)
	v.ClientID, v.HostName, v.VendorClass, v.RelayAgentInfo = []byte(l.clientID), []byte(l.name), []byte(l.vendor), []byte(l.info)
	_ = lease4.Trim(&v) // dnsmasq keeps nothing that is too long
	return &v
}

// parseEvent4 sets the DHCPv4 fields of the lease from an event of dnsmasq's script.
func (l *lease) parseEvent4(m *message) (err error) {
	if l.address, err = parseAddress4(m.Args[2]); err != nil {
		return err
	}
	for _, sub := range []struct {
		code byte
		name string
	}{{binding.SubOptionCircuitID, "DNSMASQ_CIRCUIT_ID"}, {binding.SubOptionRemoteID, "DNSMASQ_REMOTE_ID"}, {6, "DNSMASQ_SUBSCRIBER_ID"}} {
		if value := asText(m.Environment[sub.name]); value != "" {
			l.info += string([]byte{sub.code, byte(len(value))}) + value
		}
	}
	l.vendor = asText(m.Environment["DNSMASQ_VENDOR_CLASS"])
	return l.setClient4(m.Args[1], m.Environment["DNSMASQ_CLIENT_ID"])
}

// asText returns a value from the script's environment if the value is printable ASCII, and "" otherwise. dnsmasq truncates a value at its first zero
// octet, so the binary remote-ids of many customers would look the same.
func asText(value string) string {
	if len(value) > math.MaxUint8 || strings.ContainsFunc(value, func(r rune) bool { return r < ' ' || r > '~' }) {
		return ""
	}
	return value
}
