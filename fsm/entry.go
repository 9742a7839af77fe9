package fsm

import (
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"

	"github.com/leasehold/leasehold/fsm/binding"
)

// Limits on one entry of the log.
const (
	MaxEntry   = 256 << 10 // maximum octets of a log entry, including its header; for an entry with a document, MaxDocument applies instead
	MaxChanges = 1024      // maximum number of changes in a log entry
	MaxSource  = 255       // maximum octets of a source's name
)

// ErrCorrupt is wrapped by every error about a damaged or malformed log entry or snapshot.
var ErrCorrupt = errors.New("corrupt")

// ErrVersion is wrapped by errors about entries and snapshots of a format that this version does not know.
var ErrVersion = errors.New("unknown format version")

// Type says what a log entry does.
type Type uint8

// The types of entry. Their numbers are in every log and never change.
const (
	TypeChanges     Type = 1  // changes of one source
	TypeResyncBegin Type = 2  // a source begins a resync
	TypeResyncEnd   Type = 3  // a source has sent all leases of its resync
	TypeTick        Type = 4  // advances cluster time, and expires and sweeps bindings
	TypeSettings    Type = 5  // settings of the cluster
	TypeLevel       Type = 6  // raises the format level
	TypeCheckpoint  Type = 7  // carries the rolling hash on which a majority of the voters agrees
	TypeForget      Type = 8  // an operator ends bindings of a source
	TypeDocument    Type = 9  // an operator replaces a document
	TypeVouch       Type = 10 // the leader lists the IPv4 sources whose agents are up to date
	TypeComplete    Type = 11 // says up to when the cluster has all leases of each agent's server; also does the work of a tick
	TypeGrace       Type = 12 // an operator sets the grace time of overdue leases
	TypeEvents      Type = 13 // makes all nodes start to keep events, because the first reader has asked for them
	TypeAwait       Type = 14 // lists the sources that may still have renewals to send after an outage
)

var typeNames = [...]string{"", "changes", "resync-begin", "resync-end", "tick", "settings", "level", "checkpoint", "forget", "document", "vouch", "complete", "grace", "events", "await"}

// String returns the name of the log entry's type in lower case.
func (t Type) String() string {
	if t > 0 && int(t) < len(typeNames) {
		return typeNames[t]
	}
	return fmt.Sprintf("type %d", uint8(t))
}

// A log entry consists of a header and a payload. Numbers are big endian. The table gives each field's offset, name and size in octets.
//
//	 0 magic     2  "LH"
//	 2 version   1  1
//	 3 type      1
//	 4 flags     1  1: a node that does not know the type may ignore the entry, apart from its clock; 2 or 4: the payload is compressed (pack.go)
//	 5 reserved  3  zero
//	 8 clock     8  milliseconds since 1970: the leader's cluster time when it proposed the entry
//	16 crc       4  CRC-32C over the 16 octets before and the payload after
//	20 payload
const (
	entryMagic   = "LH"
	entryVersion = 1
	entryHeader  = 20

	offVersion = 2
	offType    = 3
	offFlags   = 4
	offClock   = 8
	offCRC     = 16

	flagIgnorable = 1
)

// maxClock is the highest valid cluster time, in the year 2527. It has 44 bits, because a change number needs the other 20 bits as a
// counter.
const maxClock binding.Time = 1<<44 - 1

// castagnoli is read-only.
var castagnoli = crc32.MakeTable(crc32.Castagnoli)

func appendEntryHeader(dst []byte, t Type) []byte {
	dst = append(dst, entryMagic...)
	dst = append(dst, entryVersion, byte(t), 0, 0, 0, 0)
	return append(dst, make([]byte, entryHeader-offClock)...)
}

// Seal writes the cluster time and the checksum into a log entry that one of the Append functions has built. The leader calls Seal just
// before it hands the entry to Raft. An entry that was not sealed is treated as corrupt.
func Seal(entry []byte, clock binding.Time) {
	binary.BigEndian.PutUint64(entry[offClock:], uint64(min(max(clock, 0), maxClock)))
	binary.BigEndian.PutUint32(entry[offCRC:], checksum(entry))
}

func checksum(entry []byte) uint32 {
	return crc32.Update(crc32.Checksum(entry[:offCRC], castagnoli), castagnoli, entry[entryHeader:])
}

// opened is an entry with its header read.
type opened struct {
	kind      Type
	ignorable bool
	clock     binding.Time
	payload   []byte
}

// open reads the header of a log entry, and unpacks its payload. The error wraps ErrCorrupt or ErrVersion.
func (u *unpacker) open(entry []byte) (opened, error) {
	switch {
	case len(entry) < entryHeader:
		return opened{}, fmt.Errorf("%w: %d octets, a header has %d", ErrCorrupt, len(entry), entryHeader)
	case string(entry[:len(entryMagic)]) != entryMagic:
		return opened{}, fmt.Errorf("%w: magic %x, want %x", ErrCorrupt, entry[:len(entryMagic)], entryMagic)
	case entry[offVersion] != entryVersion:
		return opened{kind: Type(entry[offType])}, fmt.Errorf("%w: entry of version %d, this node reads version %d: %s",
			ErrVersion, entry[offVersion], entryVersion, runNewer)
	}
	e := opened{
		kind:      Type(entry[offType]),
		ignorable: entry[offFlags]&flagIgnorable != 0,
		clock:     binding.Time(binary.BigEndian.Uint64(entry[offClock:])),
		payload:   entry[entryHeader:],
	}
	stored := binary.BigEndian.Uint32(entry[offCRC:])
	limit := MaxEntry
	if e.kind == TypeDocument {
		limit = maxDocumentEntry
	}
	switch sum := checksum(entry); {
	case len(entry) > limit:
		return e, fmt.Errorf("%w: %d octets, more than %d", ErrCorrupt, len(entry), limit)
	case stored != sum:
		return e, fmt.Errorf("%w: checksum %08x, computed %08x", ErrCorrupt, stored, sum)
	case entry[5]|entry[6]|entry[7] != 0:
		return e, fmt.Errorf("%w: flags %x", ErrCorrupt, entry[offFlags:offClock])
	case e.clock < 0 || e.clock > maxClock:
		return e, fmt.Errorf("%w: clock %d", ErrCorrupt, e.clock)
	}
	var err error
	e.payload, err = u.unpack(e.kind, entry[offFlags], e.payload)
	return e, err
}

// EntryError reports a log entry that the node cannot apply. The node stops after this error.
type EntryError struct {
	Index uint64 // log index of the entry
	Type  Type   // type of the entry; 0 if it could not be read
	Err   error  // wraps ErrCorrupt, ErrOld or ErrVersion. ErrVersion means that a newer version of the program could apply the entry
}

// Error names the log entry that cannot be applied, and says why.
func (e *EntryError) Error() string {
	return fmt.Sprintf("log entry %d (%v): %v: not applied, because this node would then differ from the others", e.Index, e.Type, e.Err)
}

// Unwrap returns Err, the cause.
func (e *EntryError) Unwrap() error { return e.Err }
