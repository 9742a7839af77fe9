package leasequery

import (
	"github.com/leasehold/leasehold/fsm/binding"
	"github.com/leasehold/leasehold/protocol/dhcpv6"
)

// messages writes the headers of the messages of one answer or subscription. They come in this order: one LEASEQUERY-REPLY, any number of
// LEASEQUERY-DATA, and one LEASEQUERY-DONE (RFC 5460 5.2).
type messages struct {
	clientID    []byte // the requestor's DUID
	serverDUID  []byte
	status      *refusal // the status in the final message; nil if that message has no status, or is not written yet
	baseTime    binding.Time
	hasBaseTime bool // whether each message has OPTION_LQ_BASE_TIME
	started     bool // whether the LEASEQUERY-REPLY has been written
	ended       bool // whether the last message has been written
	id          dhcpv6.TransactionID
	header      [12]byte // memory for makeDataHeader
}

// begin resets m for a new answer. It copies the transaction-id and the client-id of the query, because the answer must repeat them.
func (m *messages) begin(query dhcpv6.Message) {
	clientID, _ := query.Options.First(dhcpv6.OptionClientID)
	*m = messages{id: query.TransactionID, clientID: append(m.clientID[:0], clientID...)}
}

// setBaseTime gives the next messages an OPTION_LQ_BASE_TIME with this value.
func (m *messages) setBaseTime(at binding.Time) { m.baseTime, m.hasBaseTime = at, true }

// appendNext appends the header of the next message. The first call starts a LEASEQUERY-REPLY, and each later call starts a LEASEQUERY-DATA. For the
// final message, use appendLast.
func (m *messages) appendNext(dst []byte) []byte {
	if m.started {
		return m.appendBaseTime(dhcpv6.AppendHeader(dst, dhcpv6.MessageLeasequeryData, m.id))
	}
	m.started = true
	return m.appendReply(dst)
}

// makeDataHeader returns the header of a LEASEQUERY-DATA. Call it only after the LEASEQUERY-REPLY.
func (m *messages) makeDataHeader() []byte { return m.appendNext(m.header[:0]) }

// appendLast appends the final message with the given status, which may be nil. The message is a LEASEQUERY-DONE, or a LEASEQUERY-REPLY if no
// message came before it. A status other than Success is counted in the metrics.
func (m *messages) appendLast(dst []byte, status *refusal, metrics *Metrics) ([]byte, error) {
	m.ended, m.status = true, status
	if m.started {
		dst = m.appendBaseTime(dhcpv6.AppendHeader(dst, dhcpv6.MessageLeasequeryDone, m.id))
	} else {
		dst = m.appendReply(dst)
	}
	if status == nil {
		return dst, nil
	}
	if status.Status != dhcpv6.StatusSuccess {
		metrics.countStatus(status.Status)
	}
	return status.AppendBinary(dst)
}

// appendReply appends the header of a LEASEQUERY-REPLY, with the DUIDs of the requestor and the server.
func (m *messages) appendReply(dst []byte) []byte {
	dst = dhcpv6.AppendHeader(dst, dhcpv6.MessageLeasequeryReply, m.id)
	dst = appendOption(dst, dhcpv6.OptionClientID, m.clientID)
	dst = appendOption(dst, dhcpv6.OptionServerID, m.serverDUID)
	return m.appendBaseTime(dst)
}

func (m *messages) appendBaseTime(dst []byte) []byte {
	if !m.hasBaseTime {
		return dst
	}
	return appendUint32Option(dst, dhcpv6.OptionLQBaseTime, m.baseTime.BaseTime())
}
