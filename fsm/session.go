package fsm

import (
	"encoding/binary"
	"fmt"
	"strings"
	"unicode/utf8"

	"github.com/leasehold/leasehold/fsm/binding"
	"github.com/leasehold/leasehold/fsm/store"
)

// Session says which batch of which source a log entry is. A source numbers its batches from 1 within an epoch, which it chose at
// random; what is sent again keeps its number and is applied once.
type Session struct {
	Source   string // 1 to MaxSource octets of UTF-8
	Epoch    uint64 // not 0
	Sequence uint64 // from 1
}

// Validate returns why no log entry may carry this session of a feeder: an error that wraps binding.ErrInvalid and names the field, or nil.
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

// wireSession is a Session whose source is still octets of the entry.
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

// AppendResyncBegin appends a log entry by which a source begins to state everything it has; with links, also the links it defines. The
// error wraps binding.ErrInvalid.
func AppendResyncBegin(dst []byte, s Session, links bool) ([]byte, error) {
	dst, err := appendSessionEntry(dst, TypeResyncBegin, s)
	if err != nil {
		return dst, err
	}
	if links {
		return append(dst, 1), nil
	}
	return append(dst, 0), nil
}

// The payload of a resync's begin is a session and flags: 1 the links are stated, 2 it is all, 4 the agent, text after its length, and the
// server's memory, 8 octets, follow. The last two came with level 6. With level 9 came: 8 a command makes it, 16 IPv4.
const (
	beginLinks = 1 << iota
	beginAll
	beginAgent
	beginOnce
	beginIPv4
)

// AppendStatementBegin appends a log entry as AppendResyncBegin does, with what is known of the agent and its server; Epoch is the
// session's. It may be proposed from level StatementLevel on, with Once or IPv4 from IPv4Level on. The error wraps binding.ErrInvalid.
func AppendStatementBegin(dst []byte, s Session, st store.Statement) ([]byte, error) {
	if len(st.Agent) > MaxSource {
		return dst, fmt.Errorf("%w: agent name of %d octets, want at most %d", binding.ErrInvalid, len(st.Agent), MaxSource)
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
	return binary.BigEndian.AppendUint64(appendText(append(dst, flags), st.Agent), st.Memory), nil
}

// statement reads what follows the session in a log entry that begins a resync.
func (c *cursor) statement(epoch uint64, level uint32) store.Statement {
	flags := c.octet("flags of a resync")
	if flags >= beginIPv4<<1 || flags >= beginOnce && level < ipv4Level || flags > beginLinks && level < provenLevel {
		c.fail("flags of a resync")
	}
	st := store.Statement{Epoch: epoch, Links: flags&beginLinks != 0, All: flags&beginAll != 0, Once: flags&beginOnce != 0, IPv4: flags&beginIPv4 != 0}
	if flags&beginAgent != 0 {
		st.Agent, st.Memory = string(c.octets(MaxSource, "agent")), c.uint64("memory")
	}
	return st
}

// AppendResyncEnd appends a log entry by which a source says that it has stated everything. The error wraps binding.ErrInvalid.
func AppendResyncEnd(dst []byte, s Session) ([]byte, error) {
	return appendSessionEntry(dst, TypeResyncEnd, s)
}

// AppendStatementEnd appends a log entry as AppendResyncEnd does, and behind the session the time that the server's clock shows: 4 octets, in
// seconds modulo 2^32; 0: not known. It may be proposed from level StatementLevel on. The error wraps binding.ErrInvalid.
func AppendStatementEnd(dst []byte, s Session, now uint32) ([]byte, error) {
	return AppendStatementEndWith(dst, s, store.StatementEnd{Now: now})
}

// AppendStatementEndWith is AppendStatementEnd with all that a source can say. The age of the server's data, if it is known, follows in 4 octets;
// then the entry may be proposed from IPv4Level on.
func AppendStatementEndWith(dst []byte, s Session, end store.StatementEnd) ([]byte, error) {
	dst, err := AppendResyncEnd(dst, s)
	if err != nil {
		return dst, err
	}
	if dst = binary.BigEndian.AppendUint32(dst, end.Now); end.Dated {
		dst = binary.BigEndian.AppendUint32(dst, end.DataAge)
	}
	return dst, nil
}

func appendSessionEntry(dst []byte, t Type, s Session) ([]byte, error) {
	if err := s.Validate(); err != nil {
		return dst, fmt.Errorf("%v entry: %w", t, err)
	}
	return appendSession(appendEntryHeader(dst, t), s), nil
}

// AppendTick appends a log entry that only lets time go on and does what is due by then: it touches at most limit bindings.
func AppendTick(dst []byte, limit uint32) []byte {
	return binary.AppendUvarint(appendEntryHeader(dst, TypeTick), uint64(min(limit, maxTick)))
}

// maxTick is the most bindings that one tick touches: what a node does without a pause.
const maxTick = 1 << 20
