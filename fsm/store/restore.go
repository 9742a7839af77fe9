package store

import (
	"bufio"
	"bytes"
	"cmp"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"slices"

	"github.com/leasehold/leasehold/fsm/binding"
	"github.com/leasehold/leasehold/fsm/internal/level"
	"github.com/leasehold/leasehold/fsm/link"
	"github.com/leasehold/leasehold/fsm/store/internal/record"
	"github.com/leasehold/leasehold/fsm/store/internal/table"
)

// ErrSnapshot is wrapped by every error about a snapshot that is malformed, inconsistent, or of an unknown version.
var ErrSnapshot = record.ErrSnapshot

// restorer reads the header of a snapshot into a new store.
type restorer struct {
	s   *Store
	r   *bufio.Reader
	err error
	buf []byte
}

// Restore builds a new store from a snapshot that View.WriteTo wrote. It validates the structure of all data. It does not verify checksums:
// package fsm does that. Errors about the content wrap ErrSnapshot.
func Restore(r io.Reader) (*Store, error) { return restore(r, record.Hasher{}) }

func restore(r io.Reader, h record.Hasher) (*Store, error) {
	x := &restorer{s: newStore(h), r: bufio.NewReaderSize(r, 1<<16)}
	if err := x.header(); err != nil {
		return nil, fmt.Errorf("restore store header: %w", err)
	}
	if err := x.s.table.Load(x.r, x.s.context.Links); err != nil {
		return nil, err
	}
	return x.s, nil
}

// next reads n octets of the snapshot; they are valid until the next call. n is never more than 64 KiB.
func (x *restorer) next(n int) []byte {
	x.buf = slices.Grow(x.buf[:0], n)[:n]
	if x.err == nil {
		_, x.err = io.ReadFull(x.r, x.buf)
		if errors.Is(x.err, io.EOF) || errors.Is(x.err, io.ErrUnexpectedEOF) {
			x.err = fmt.Errorf("%w: cut short: %w", ErrSnapshot, x.err)
		}
	}
	if x.err != nil {
		clear(x.buf)
	}
	return x.buf
}

func (x *restorer) u16() uint16 { return binary.LittleEndian.Uint16(x.next(2)) }

func (x *restorer) u64() uint64 { return binary.LittleEndian.Uint64(x.next(8)) }

func (x *restorer) header() error {
	s := x.s
	magic := string(x.next(len(snapshotMagic)))
	if x.err == nil && !slices.Contains([]string{firstMagic, sessionsMagic, level14Magic, snapshotMagic}, magic) {
		return fmt.Errorf("%w: begins with %q, want %q", ErrSnapshot, magic, snapshotMagic)
	}
	s.context.Index, s.context.Clock, s.table.Change = x.u64(), binding.Time(x.u64()), x.u64()
	s.table.SetHistory(max(0, binding.Time(x.u64())))
	s.table.HistorySince = binding.Time(x.u64())
	for n := x.u16(); n > 0 && x.err == nil; n-- {
		if err := s.sources.ReadSource(x.next); err != nil {
			return cmp.Or(x.err, err)
		}
	}
	encodedLinks, err := x.piece("link table")
	if err != nil {
		return err
	}
	s.context.Links, err = link.ParseTable(encodedLinks)
	if err != nil {
		return fmt.Errorf("%w: link table: %w", ErrSnapshot, err)
	}
	if magic == firstMagic {
		s.sources.InferResyncs()
	} else if resyncs, err := x.piece("resyncs"); err != nil {
		return err
	} else if err := s.sources.ParseResyncs(resyncs); err != nil {
		return err
	}
	if magic == firstMagic || magic == sessionsMagic {
		s.sources.InferCompleteness()
		return nil
	}
	completeness, err := x.piece("completeness")
	if err != nil {
		return err
	}
	if err := s.sources.ParseCompleteness(completeness, &s.rules.Reselected, &s.rules.Patrol); err != nil || magic == level14Magic {
		return err
	}
	return x.facts()
}

func (x *restorer) facts() error {
	servers, err := x.piece("servers")
	if err != nil {
		return err
	}
	if err := x.s.sources.ParseServers(servers); err != nil {
		return err
	}
	derived := x.s.rules.Derived
	x.s.context.Level = level.At(factsLevel)
	if derived.Review, err = table.ReadFactsKey(x.next(table.FactsKeyOctets)); err != nil {
		return err
	}
	for size := x.u16(); size > 0; size = x.u16() {
		key, err := table.ReadFactsKey(x.next(table.FactsKeyOctets))
		due := binding.Time(x.u64())
		octets := x.next(int(size))
		if err = cmp.Or(x.err, err); err != nil {
			return err
		}
		if err := derived.RestoreFacts(&key, octets, due); err != nil {
			return err
		}
	}
	return x.err
}

// piece reads a length, and then that many octets of the snapshot.
func (x *restorer) piece(what string) ([]byte, error) {
	size := binary.LittleEndian.Uint32(x.next(4))
	if x.err != nil {
		return nil, x.err
	}
	var piece bytes.Buffer // grows with the data that arrives, so a wrong length allocates nothing
	if _, err := io.CopyN(&piece, x.r, int64(size)); err != nil {
		return nil, fmt.Errorf("%w: %s cut short: %w", ErrSnapshot, what, err)
	}
	return piece.Bytes(), nil
}
