package fsm

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"strings"
	"testing"

	"github.com/hashicorp/raft"
)

// raise adds the log entry that raises the format level to FloorLevel.
func (b *builder) raise() *raft.Log { return b.add(AppendLevel(nil, FloorLevel), nil) }

func TestLevelIsRaisedOnce(t *testing.T) {
	b, f := newLog(t), New(Config{})
	apply(t, f, b.settings(testSettings))
	apply(t, f, b.tick(100))
	if _, err := f.Snapshot(); !errors.Is(err, raft.ErrNothingNewToSnapshot) {
		t.Errorf("a snapshot in the prologue: %v", err)
	}
	apply(t, f, b.raise())
	first, _ := f.Checkpoint()
	if f.Level() != FloorLevel || first.Index != 3 || f.RaisedAt() != 0 {
		t.Errorf("after the prologue: level %d, checkpoint %v, raised at %d", f.Level(), first, f.RaisedAt())
	}
	for _, level := range []uint32{MaxLevel, MaxLevel, FloorLevel} {
		apply(t, f, b.add(AppendLevel(nil, level), nil))
	}
	if c, _ := f.Checkpoint(); f.Level() != MaxLevel || c != first || f.RaisedAt() != 4 {
		t.Errorf("level %d, checkpoint %v, raised at %d; want %d, %v and 4", f.Level(), c, f.RaisedAt(), MaxLevel, first)
	}
}

func TestHaltsAtAnEntryOfALevelThatCannotBeRead(t *testing.T) {
	level := func(n uint64) []byte {
		e := binary.AppendUvarint(appendEntryHeader(nil, TypeLevel), n)
		Seal(e, start)
		return e
	}
	longer := func(e []byte) []byte { return reseal(append(bytes.Clone(e), 0)) }
	checkpoint := func(index, hash uint64) []byte {
		e := AppendCheckpoint(nil, Checkpoint{index, hash})
		Seal(e, start)
		return e
	}
	for name, tc := range map[string]struct {
		data   []byte
		reason error
		text   string
	}{
		"next level":                {level(uint64(MaxLevel) + 1), ErrVersion, fmt.Sprintf("(level): unknown format version: the cluster changes to format level %d, this version reads levels up to %d: run the newer version", MaxLevel+1, MaxLevel)},
		"a level of 33 bits":        {level(1<<32 + 1), ErrVersion, "level 4294967297"},
		"level 0":                   {level(0), ErrCorrupt, "level at offset"},
		"level with octets behind":  {longer(level(2)), ErrCorrupt, "1 octets too many"},
		"checkpoint of nothing":     {checkpoint(0, 1), ErrCorrupt, "(checkpoint): corrupt: index of the checkpoint"},
		"checkpoint of itself":      {checkpoint(77, 1), ErrCorrupt, "index of the checkpoint"},
		"checkpoint cut":            {reseal(checkpoint(5, 1)[:entryHeader+6]), ErrCorrupt, "hash at offset 1"},
		"checkpoint with one more":  {longer(checkpoint(5, 1)), ErrCorrupt, "1 octets too many"},
		"a type of the next level":  {reseal(append(appendEntryHeader(nil, 15), 1)), ErrVersion, "(type 15): unknown format version: unknown type of entry: run the newer version"},
		"a version of the next one": {func() []byte { e := level(1); e[offVersion] = 2; return reseal(e) }(), ErrVersion, "this node reads version 1: run the newer version"},
	} {
		t.Run(name, func(t *testing.T) {
			err := halted(t, &raft.Log{Index: 77, Term: 1, Type: raft.LogCommand, Data: tc.data})
			if !errors.Is(err, tc.reason) || !strings.Contains(err.Error(), tc.text) {
				t.Errorf("error %v, want one that wraps %v and says %q", err, tc.reason, tc.text)
			}
		})
	}
}

func TestRollingHashInASnapshotIsChecked(t *testing.T) {
	b, f := newLog(t), newFSM(t)
	apply(t, f, b.raise())
	head, blocks := blocksOf(snapshotOf(t, f))
	if len(blocks) != 6 {
		t.Fatalf("%d blocks", len(blocks))
	}
	chain := blocks[3]
	set := func(at int, value byte) []byte { c := bytes.Clone(chain); c[blockHeader+at] = value; return c }
	for name, tc := range map[string]struct {
		chain []byte
		text  string
	}{
		"cut":        {chain[:len(chain)-1], "snapshot: rolling hash: corrupt: time of the newest end at offset 24"},
		"longer":     {append(bytes.Clone(chain), 1, 0), "snapshot: rolling hash: corrupt: 1 octets too many"},
		"at entry 0": {set(15, 0), "snapshot: rolling hash: corrupt: index of the checkpoint"},
	} {
		if err := refused(t, f, joined(head, blocks[0], blocks[1], blocks[2], tc.chain, blocks[4], blocks[5])); !strings.Contains(err.Error(), tc.text) {
			t.Errorf("%s: error %q, want %q", name, err, tc.text)
		}
	}
}
