package raftlog

import (
	"bytes"
	"encoding/binary"
	"fmt"

	"github.com/hashicorp/go-msgpack/v2/codec"
	"github.com/hashicorp/raft"
)

func indexKey(index uint64) []byte { return binary.BigEndian.AppendUint64(make([]byte, 0, 8), index) }

// encoder encodes the entries of a transaction. It reuses its memory only in the next one, because bbolt reads the values until the transaction ends.
type encoder struct {
	codec  *codec.Encoder
	values [][]byte
}

// maxKept is how many values keep their memory for the next transaction. More entries wait only when the disk is slow, and then the disk is the
// limit, not this.
const maxKept = 16

func newEncoder() *encoder {
	return &encoder{codec: codec.NewEncoderBytes(new([]byte), &codec.MsgpackHandle{}), values: make([][]byte, maxKept)}
}

// encode returns the i-th entry of a transaction as raft-boltdb writes it, followed by its checksum.
func (e *encoder) encode(i int, l *raft.Log) ([]byte, error) {
	var value []byte
	if i < maxKept {
		value = e.values[i]
	}
	if need := len(l.Data) + len(l.Extensions) + 128; cap(value) < need {
		value = make([]byte, 0, need)
	}
	e.codec.ResetBytes(&value)
	if err := e.codec.Encode(l); err != nil {
		return nil, fmt.Errorf("encode entry %d: %w", l.Index, err)
	}
	value = appendSeal(value, indexKey(l.Index))
	if i < maxKept {
		e.values[i] = value
	}
	return value, nil
}

// decodeEntry is the entry of the Raft log that is stored at an index. Nothing of it lies in value.
func decodeEntry(index uint64, value []byte, l *raft.Log) (err error) {
	body, err := openSeal(indexKey(index), value)
	if err != nil {
		return err
	}
	dec := codec.NewDecoder(bytes.NewReader(body), &codec.MsgpackHandle{})
	if err := dec.Decode(l); err != nil {
		return fmt.Errorf("decode: %w", err)
	}
	if n := dec.NumBytesRead(); n != len(body) {
		return fmt.Errorf("%d octets follow the entry", len(body)-n)
	}
	if l.Index != index {
		return fmt.Errorf("the entry contains index %d", l.Index)
	}
	return nil
}
