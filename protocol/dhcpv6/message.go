package dhcpv6

// TransactionID is the 24-bit number that matches a reply to its query.
type TransactionID [3]byte

// Message is a client/server message (RFC 8415 8):
//
//	+---------------+-----------------------------------------------+
//	|    msg-type   |                 transaction-id                |
//	+---------------+-----------------------------------------------+
//	|                           options                             |
type Message struct {
	Type          MessageType
	TransactionID TransactionID
	Options       Options // points into the buffer that was parsed
}

// ParseMessage reads a DHCPv6 message and checks that no option extends beyond the end of the message. It does not check the contents of
// the options. The error is a *ParseError. Use ParseRelayMessage for relay messages, which have another format.
func ParseMessage(b []byte) (Message, error) {
	if len(b) < messageHeaderOctets {
		return Message{}, parseError(optionNone, len(b), ErrTruncated)
	}
	m := Message{Type: MessageType(b[0]), TransactionID: TransactionID(b[1:4]), Options: Options(b[messageHeaderOctets:])}
	if err := m.Options.validate(messageHeaderOctets); err != nil {
		return Message{}, err
	}
	return m, nil
}

// AppendBinary appends the DHCPv6 message. It never fails.
func (m Message) AppendBinary(dst []byte) ([]byte, error) {
	return append(AppendHeader(dst, m.Type, m.TransactionID), m.Options...), nil
}

// Length is the DHCPv6 message's length in octets.
func (m Message) Length() int { return messageHeaderOctets + len(m.Options) }

// AppendHeader appends the header of a DHCPv6 message to dst. The caller then appends the options.
func AppendHeader(dst []byte, t MessageType, id TransactionID) []byte {
	return append(dst, byte(t), id[0], id[1], id[2])
}
