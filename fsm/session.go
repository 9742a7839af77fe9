package fsm

import (
	"encoding/binary"
	"fmt"
	"strings"
	"unicode/utf8"

	"github.com/leasehold/leasehold/fsm/binding"
	"github.com/leasehold/leasehold/fsm/store"
)

// Session identifies the batch in a log entry by source, epoch and sequence number. A feeder chooses its epoch at random, and numbers its
// batches from 1. A batch that is sent again keeps its number, and is applied only once.
type Session struct {
	Source   string // name of the source: 1 to MaxSource octets of UTF-8
	Epoch    uint64 // identifies one run of the feeder; not 0
	Sequence uint64 // number of the batch within the epoch, from 1
}

// Validate checks that the session may be written to a log entry. The error wraps binding.ErrInvalid and names the field.
func (s Session) Validate() error {
	switch {
	case s.Source == "" || len(s.Source) > MaxSource:
		return fmt.Errorf("%w: source name of %d octets, want 1 to %d", binding.ErrInvalid, len(s.Source), MaxSource)
	case !utf8.ValidString(s.Source) || strings.ContainsFunc(s.Source, func(r rune) bool { return r < ' ' || r == 0x7f }):
		return fmt.Errorf("%w: source name %q is not printable UTF-8", binding.ErrInvalid, s.Source)
	case s.Epoch == 0:
		return fmt.Errorf("%w: epoch 0 of source %q", binding.ErrInvalid, s.Source)
	case s.Sequence == 0:
		return fmt.Errorf("%w: sequence 0 of source %q", binding.ErrInvalid, s.Source)
	}
	return nil
}

// A feeder's session in a log entry: the source's name after its length, a varint; the epoch, 8 octets; the sequence, a varint.
func appendSession(dst []byte, s Session) []byte {
	dst = appendText(dst, s.Source)
	dst = binary.BigEndian.AppendUint64(dst, s.Epoch)
	return binary.AppendUvarint(dst, s.Sequence)
}

// wireSession is a decoded Session whose source name still points into the log entry.
type wireSession struct {
	source          []byte
	epoch, sequence uint64
}

func (c *cursor) session() wireSession {
	s := wireSession{
		source:   c.octets(MaxSource, "source name"),
		epoch:    c.uint64("epoch"),
		sequence: c.uvarint("sequence"),
	}
	if c.failed == "" && (len(s.source) == 0 || s.epoch == 0 || s.sequence == 0) {
		c.fail("session")
	}
	return s
}

// The payload of a resync-begin entry is a session and one octet of flags:
//   - 1: the resync includes the links
//   - 2: Statement.All
//   - 4: two fields follow: the agent's name, preceded by its length, and Statement.Memory in 8 octets
//   - 8: Statement.Once
//   - 16: Statement.IPv4
//   - 32: Statement.Copy
//   - 64: Statement.Host follows at the end, preceded by its length
const (
	beginLinks = 1 << iota
	beginAll
	beginAgent
	beginOnce
	beginIPv4
	beginCopy
	beginHost
)

// AppendStatementBegin appends a log entry that begins a resync, in which an agent sends all leases of its DHCP server. The epoch is taken from
// s.Epoch; st.Epoch is ignored. The error wraps binding.ErrInvalid.
func AppendStatementBegin(dst []byte, s Session, st store.Statement) ([]byte, error) {
	if n := max(len(st.Agent), len(st.Host)); n > MaxSource {
		return dst, fmt.Errorf("%w: agent name of %d octets, want at most %d", binding.ErrInvalid, n, MaxSource)
	}
	dst, err := appendSessionEntry(dst, TypeResyncBegin, s)
	if err != nil {
		return dst, err
	}
	flags := byte(beginAgent)
	if st.Links {
		flags |= beginLinks
	}
	if st.All {
		flags |= beginAll
	}
	if st.Once {
		flags |= beginOnce
	}
	if st.IPv4 {
		flags |= beginIPv4
	}
	if st.Copy {
		flags |= beginCopy
	}
	if st.Host != "" {
		flags |= beginHost
	}
	if dst = binary.BigEndian.AppendUint64(appendText(append(dst, flags), st.Agent), st.Memory); st.Host != "" {
		dst = appendText(dst, st.Host)
	}
	return dst, nil
}

// statement reads what follows the session in a log entry that begins a resync.
func (c *cursor) statement(epoch uint64) store.Statement {
	flags := c.octet("flags of a resync")
	if flags >= beginHost<<1 {
		c.fail("flags of a resync")
	}
	st := store.Statement{Epoch: epoch, Links: flags&beginLinks != 0, All: flags&beginAll != 0, Once: flags&beginOnce != 0, IPv4: flags&beginIPv4 != 0,
		Copy: flags&beginCopy != 0}
	if flags&beginAgent != 0 {
		st.Agent, st.Memory = string(c.octets(MaxSource, "agent")), c.uint64("memory")
	}
	if flags&beginHost != 0 {
		st.Host = string(c.octets(MaxSource, "host"))
	}
	return st
}

// AppendStatementEnd appends a log entry that ends a resync: the source has sent all its leases. The error wraps binding.ErrInvalid.
//
// The payload is a session, followed by fields of 4 octets each. The first field is end.Now. Then come end.Lost and end.LongestLease, if at least one of
// the two is set. Then comes end.DataAge, if end.Dated is true. A reader can tell from the payload's length which fields are present.
func AppendStatementEnd(dst []byte, s Session, end store.StatementEnd) ([]byte, error) {
	dst, err := appendSessionEntry(dst, TypeResyncEnd, s)
	if err != nil {
		return dst, err
	}
	if dst = binary.BigEndian.AppendUint32(dst, end.Now); end.Lost || end.LongestLease > 0 {
		lost := uint32(0)
		if end.Lost {
			lost = 1
		}
		dst = binary.BigEndian.AppendUint32(binary.BigEndian.AppendUint32(dst, lost), end.LongestLease)
	}
	if end.Dated {
		dst = binary.BigEndian.AppendUint32(dst, end.DataAge)
	}
	return dst, nil
}

// statementEnd reads what follows the session in a log entry that ends a resync.
func (c *cursor) statementEnd() (end store.StatementEnd) {
	if len(c.rest) > 0 {
		end.Now = c.uint32("clock of the server")
	}
	if len(c.rest) >= 8 {
		end.Lost, end.LongestLease = c.uint32("loss") != 0, c.uint32("longest lease time")
	}
	if end.Dated = len(c.rest) > 0; end.Dated {
		end.DataAge = c.uint32("age of the data")
	}
	return end
}

func appendSessionEntry(dst []byte, t Type, s Session) ([]byte, error) {
	if err := s.Validate(); err != nil {
		return dst, fmt.Errorf("%v entry: %w", t, err)
	}
	return appendSession(appendEntryHeader(dst, t), s), nil
}

// AppendTick appends a tick: a log entry that advances cluster time and does pending work, such as expiry. The argument limit is the
// maximum number of bindings that the tick may change.
func AppendTick(dst []byte, limit uint32) []byte {
	return binary.AppendUvarint(appendEntryHeader(dst, TypeTick), uint64(min(limit, maxTick)))
}

// maxTick is the maximum number of bindings that one tick processes. A node applies a tick without a pause.
const maxTick = 1 << 20
