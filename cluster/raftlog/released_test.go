package raftlog

import (
	"bytes"
	"encoding/binary"
	"errors"
	"os"
	"path/filepath"
	"testing"

	"github.com/hashicorp/go-msgpack/v2/codec"
	"github.com/hashicorp/raft"
	"go.etcd.io/bbolt"

	"github.com/leasehold/leasehold/internal/test/errtest"
)

// asReleased makes a transaction as the releases 0.1.0 to 0.3.0 did: with the record of the extent in it.
func asReleased(t *testing.T, path string, write func(*bbolt.Tx) error) {
	t.Helper()
	db, err := bbolt.Open(path, 0o600, &bbolt.Options{NoFreelistSync: true})
	errtest.Must(t, err)
	err = db.Update(func(tx *bbolt.Tx) error {
		err := write(tx)
		c := tx.Bucket(bucketLogs).Cursor()
		first, _ := c.First()
		last, _ := c.Last()
		e := extent{uint64(tx.ID()), binary.BigEndian.Uint64(first), binary.BigEndian.Uint64(last)}
		return errors.Join(err, tx.Bucket(bucketConf).Put(keyExtent, appendSeal(e.append(nil), keyExtent)))
	})
	errtest.Must(t, errors.Join(err, db.Close()))
}

// sealAsReleased stores entries again as those releases did: with a seal, and without a trailer.
func sealAsReleased(t *testing.T, path string, entries span) {
	t.Helper()
	asReleased(t, path, func(tx *bbolt.Tx) (err error) {
		for i := entries.first; i <= entries.last && err == nil; i++ {
			b := tx.Bucket(bucketLogs)
			e, _, derr := decodeStored(i, b.Get(indexKey(i)))
			var value []byte
			e.Extensions = nil
			err = errors.Join(derr, codec.NewEncoderBytes(&value, &codec.MsgpackHandle{}).Encode(&e), b.Put(indexKey(i), appendSeal(value, indexKey(i))))
		}
		return err
	})
}

// TestEntryOfAReleaseIsVerifiedWhenItIsRead: raft-boltdb does not see its seal. Damage that comes while the node runs is found all the same.
func TestEntryOfAReleaseIsVerifiedWhenItIsRead(t *testing.T) {
	path := filepath.Join(t.TempDir(), "raft.db")
	l := openTest(t, path)
	fill(t, l, 120)
	errtest.Must(t, l.Close())
	sealAsReleased(t, path, span{13, 119})
	l = openTest(t, path)
	var e raft.Log
	if err := l.GetLog(100, &e); err != nil || !bytes.Equal(e.Data, entry(100, 3, 99).Data) {
		t.Fatalf("entry 100 is %+v: %v", e, err)
	}
	whole, err := os.ReadFile(path)
	if err == nil {
		err = os.WriteFile(path, bytes.ReplaceAll(whole, e.Data, append([]byte{0}, e.Data[1:]...)), 0o600)
	}
	errtest.Must(t, err)
	if err := l.GetLog(100, &e); !errors.Is(err, ErrDamaged) {
		t.Errorf("the damaged entry: %v", err)
	}
}
