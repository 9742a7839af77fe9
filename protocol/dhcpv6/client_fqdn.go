package dhcpv6

import (
	"fmt"
	"strings"
)

// The flags of OPTION_CLIENT_FQDN (RFC 4704 4.1).
const (
	FQDNServerUpdates = 1 << 0 // S: the server does the AAAA update
	FQDNOverride      = 1 << 1 // O: the server overrode the client's preference for the S flag
	FQDNNoUpdates     = 1 << 2 // N: the server does no updates
)

// ClientFQDN is the value of OPTION_CLIENT_FQDN (RFC 4704 4): flags, and a domain name in DNS wire format. A name that does not end with an
// empty label is a partial name.
type ClientFQDN struct {
	Flags uint8
	Name  []byte
}

// NewClientFQDN builds the option from a domain name in text form. A name without a final dot is a partial name. The error wraps ErrValue
// if a label is not 1 to 63 octets long, or if the name exceeds 255 octets (RFC 1035 2.3.4).
func NewClientFQDN(flags uint8, name string) (ClientFQDN, error) {
	f := ClientFQDN{Flags: flags}
	full := strings.HasSuffix(name, ".")
	for label := range strings.SplitSeq(strings.TrimSuffix(name, "."), ".") {
		if len(label) == 0 || len(label) > 63 {
			return ClientFQDN{}, fmt.Errorf("host name %q: label %q: %w", name, label, ErrValue)
		}
		f.Name = append(append(f.Name, byte(len(label))), label...)
	}
	if full {
		f.Name = append(f.Name, 0)
	}
	if len(f.Name) > 255 {
		return ClientFQDN{}, fmt.Errorf("host name %q: %w", name, ErrValue)
	}
	return f, nil
}

// ParseClientFQDN reads the value of OPTION_CLIENT_FQDN. It does not validate the name.
func ParseClientFQDN(value []byte) (ClientFQDN, error) {
	if len(value) < 1 {
		return ClientFQDN{}, parseError(OptionClientFQDN, 0, ErrLength)
	}
	return ClientFQDN{Flags: value[0], Name: value[1:]}, nil
}

// AppendName appends the name in the text form that NewClientFQDN takes. A full name ends with a dot.
func (f ClientFQDN) AppendName(dst []byte) []byte {
	for name, first := f.Name, true; len(name) > 0; first = false {
		if !first {
			dst = append(dst, '.')
		}
		if name[0] == 0 {
			break
		}
		end := min(1+int(name[0]), len(name))
		dst, name = append(dst, name[1:end]...), name[end:]
	}
	return dst
}

// AppendBinary appends OPTION_CLIENT_FQDN with its header. It returns ErrTooLong if the value exceeds 65,535 octets.
func (f ClientFQDN) AppendBinary(dst []byte) ([]byte, error) {
	if 1+len(f.Name) > maxOptionValue {
		return dst, ErrTooLong
	}
	return append(append(appendOptionHeader(dst, OptionClientFQDN, 1+len(f.Name)), f.Flags), f.Name...), nil
}

// Length is the length of OPTION_CLIENT_FQDN in octets, header included.
func (f ClientFQDN) Length() int { return optionHeaderOctets + 1 + len(f.Name) }
