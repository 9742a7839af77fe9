package source

import (
	"bytes"
	"encoding/binary"
	"fmt"

	"github.com/leasehold/leasehold/fsm/binding"
	"github.com/leasehold/leasehold/fsm/store/internal/record"
)

// The list of sources in a snapshot. Package store describes the format.

// The flags of a source.
const (
	flagResyncing = 1 << iota
	flagSweeping
	_ // this bit is set only in snapshots below format level 6
	flagIPv4
	flagRecalled
	flagFirm
	flagLossFound
)

// maxSourceName bounds the name of a source in a snapshot.
const maxSourceName = 4096

// AppendSources appends the list of sources to a snapshot.
func (v *View) AppendSources(b []byte) []byte {
	b = binary.LittleEndian.AppendUint16(b, uint16(len(v.sources)))
	for i := range v.sources {
		b = appendSource(b, &v.sources[i])
	}
	return b
}

func appendSource(b []byte, src *Source) []byte {
	b = binary.LittleEndian.AppendUint16(b, uint16(len(src.Name)))
	b = append(b, src.Name...)
	b = append(b, src.DefaultGeneration, flagsOf(src.Resyncing, src.Sweeping, false, src.Family == binding.IPv4, src.Trust.recalled,
		src.Trust.firmUntil != 0, src.Trust.lossFound != 0))
	b = binary.LittleEndian.AppendUint64(b, uint64(src.LastResync))
	b = record.AppendKey(b, &src.Swept)
	if src.Family == binding.IPv4 {
		b = binary.LittleEndian.AppendUint64(b, uint64(src.Trust.Vouched))
		b = binary.LittleEndian.AppendUint64(b, uint64(src.Trust.LostUntil))
		b = binary.LittleEndian.AppendUint32(b, src.Trust.longest)
	}
	if src.Trust.firmUntil != 0 {
		b = binary.LittleEndian.AppendUint64(b, uint64(src.Trust.firmUntil))
	}
	if src.Trust.lossFound != 0 {
		b = binary.LittleEndian.AppendUint64(b, uint64(src.Trust.lossFound))
	}
	return b
}

// ReadSource adds the next source of a snapshot. next returns the next n octets, or zeros if there are no more.
func (s *Set) ReadSource(next func(n int) []byte) error {
	readTime := func() binding.Time { return binding.Time(binary.LittleEndian.Uint64(next(8))) }
	size := int(binary.LittleEndian.Uint16(next(2)))
	if size > maxSourceName {
		return fmt.Errorf("%w: name of a source of %d octets", record.ErrSnapshot, size)
	}
	name := string(next(size))
	if s.ByName[name] != nil {
		return fmt.Errorf("%w: source %q twice", record.ErrSnapshot, name)
	}
	src := s.FindOrAdd(name)
	if src == nil {
		return fmt.Errorf("%w: too many sources", record.ErrSnapshot)
	}
	src.DefaultGeneration = next(1)[0]
	flags := next(1)[0]
	src.Resyncing, src.Sweeping = flags&flagResyncing != 0, flags&flagSweeping != 0
	src.LastResync = readTime()
	src.Swept = record.ReadKey(next(34))
	src.Swept.DUID = bytes.Clone(next(int(next(1)[0])))
	if flags&flagIPv4 != 0 {
		src.Family = binding.IPv4
		src.Trust = trust{Vouched: readTime(), LostUntil: readTime(), longest: binary.LittleEndian.Uint32(next(4)), recalled: flags&flagRecalled != 0}
	}
	if flags&flagFirm != 0 {
		src.Trust.firmUntil = readTime()
	}
	if flags&flagLossFound != 0 {
		src.Trust.lossFound = readTime()
	}
	return nil
}
