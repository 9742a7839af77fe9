package dhcpv6

// SubscriberID is the value of OPTION_SUBSCRIBER_ID (RFC 4580 2): opaque octets by which a relay identifies a subscriber.
type SubscriberID []byte

// ParseSubscriberID reads the value of OPTION_SUBSCRIBER_ID. It accepts any value, even an empty one, and never fails.
func ParseSubscriberID(value []byte) (SubscriberID, error) { return SubscriberID(value), nil }

// AppendBinary appends OPTION_SUBSCRIBER_ID with its header. It returns ErrTooLong if the value exceeds 65,535 octets.
func (s SubscriberID) AppendBinary(dst []byte) ([]byte, error) {
	return AppendOption(dst, OptionSubscriberID, s)
}

// Length is the length of OPTION_SUBSCRIBER_ID in octets, header included.
func (s SubscriberID) Length() int { return optionHeaderOctets + len(s) }
