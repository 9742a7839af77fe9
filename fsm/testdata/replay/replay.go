// Package replay applies a Raft log to a state machine, and computes digests of the results. The script ../digests/print.sh copies this package into other
// versions of Leasehold, so the package may use only APIs that the last release has. Do not change which values are added to a digest, or their order: the
// recorded digests depend on both.
package replay

import (
	"bytes"
	"crypto/sha256"
	"encoding"
	"encoding/binary"
	"fmt"
	"io"
	"reflect"

	"github.com/hashicorp/raft"
	"github.com/klauspost/compress/zstd"

	"github.com/leasehold/leasehold/fsm"
)

// Log is a Raft log from its first entry on.
type Log struct {
	Name    string
	Level   uint32 // the highest that it reaches
	Entries []*raft.Log
}

// Digests has the digests of one replay.
type Digests struct {
	Log     string // the entries themselves
	State   string // results, state hashes and snapshots
	Readers string // what readers see at every node
	Local   string // what readers see only at this node, because a restore from a snapshot loses it
}

// Run replays the log. Unless restoreEvery is 0, a new state machine takes over from a snapshot after that many entries, again and again.
func (l Log) Run(restoreEvery int) (Digests, error) {
	var log, state, readers, local digest
	config := fsm.Config{Diverged: func(error) {}} // the checkpoints of these logs carry no hash
	f, read := newMachine(config, &readers, &local)
	for i, e := range l.Entries {
		log.add(e.Index, e.Term, e.Type, e.Data)
		apply(f, e, &state)
		read(e.Index)
		records := i%20 == 19 || i == len(l.Entries)-1
		restores := restoreEvery > 0 && i%restoreEvery == 0 && f.Level() > 1 // there are no snapshots at level 1, where each log begins
		if !records && !restores {
			continue
		}
		octets, err := snapshot(f)
		if records {
			state.add(uncompressed(octets, f.Level()))
		}
		if restores && err == nil {
			f, read = newMachine(config, &readers, &local)
			err = f.Restore(io.NopCloser(bytes.NewReader(octets)))
			read(0)
		}
		if err != nil {
			return Digests{}, fmt.Errorf("log %s, entry %d: %w", l.Name, e.Index, err)
		}
	}
	return Digests{log.String(), state.String(), readers.String(), local.String()}, nil
}

func apply(f *fsm.FSM, e *raft.Log, d *digest) {
	r := f.Apply(e).(fsm.Result)
	d.add(r.Index, r.Clock, r.Duplicate, r.Expected, r.UnknownEpoch, r.Superseded, r.More, r.Err != nil)
	d.add(r.Counts.Changed, r.Counts.Unchanged, r.Counts.Ignored, r.Counts.Swept, r.Counts.Expired, r.Counts.Pruned)
	v := f.View()
	defer v.Release()
	if v.Len() < 100 || e.Index%10 == 0 { // a large state takes long to hash
		hash := v.Hash()
		d.add(hash[:])
	}
}

type sink struct{ bytes.Buffer }

func (*sink) ID() string    { return "" }
func (*sink) Cancel() error { return nil }
func (*sink) Close() error  { return nil }

func snapshot(f *fsm.FSM) ([]byte, error) {
	s, err := f.Snapshot()
	if err != nil {
		return nil, err
	}
	defer s.Release()
	var to sink
	err = s.Persist(&to)
	return to.Bytes(), err
}

// uncompressed returns the data of a snapshot in a form that does not depend on the version of the compressor. See fsm/block.go.
func uncompressed(snapshot []byte, level uint32) []byte {
	const firstCompressed, header, blockHeader, storeSection, endSection = 15, 56, 13, 3, 255
	if level < firstCompressed || len(snapshot) < header {
		return snapshot
	}
	out := bytes.Clone(snapshot[:header])
	var store []byte
	for rest := snapshot[header:]; rest[0] != endSection; {
		end := blockHeader + binary.BigEndian.Uint32(rest[5:])
		if rest[0] == storeSection {
			store = append(store, rest[blockHeader:end]...)
		} else {
			out = append(append(out, rest[0]), rest[blockHeader:end]...)
		}
		rest = rest[end:]
	}
	out, err := zstd.DecodeTo(out, store)
	if err != nil {
		panic(err)
	}
	return out
}

type digest struct{ octets []byte }

// add takes no structs, and calls no String method: a new field or a new wording must not change a digest.
func (d *digest) add(values ...any) {
	for _, value := range values {
		switch v := reflect.ValueOf(value); {
		case v.CanInt():
			d.octets = binary.AppendVarint(d.octets, v.Int())
		case v.CanUint():
			d.octets = binary.AppendUvarint(d.octets, v.Uint())
		case v.Kind() == reflect.Bool:
			d.octets, _ = binary.Append(d.octets, binary.BigEndian, v.Bool())
		case v.Kind() == reflect.String:
			d.add([]byte(v.String()))
		case v.Kind() != reflect.Slice: // an address or a prefix
			d.octets, _ = value.(encoding.BinaryAppender).AppendBinary(d.octets)
		case v.Type().Elem().Kind() == reflect.Uint8:
			d.add(v.Len())
			d.octets = append(d.octets, v.Bytes()...)
		default:
			d.add(v.Len())
			for i := range v.Len() {
				d.add(v.Index(i).Interface())
			}
		}
	}
}

func (d *digest) String() string {
	if len(d.octets) == 0 {
		return ""
	}
	return fmt.Sprintf("%.6x", sha256.Sum256(d.octets))
}
