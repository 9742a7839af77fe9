package record_test

import (
	"bytes"
	"testing"

	"github.com/leasehold/leasehold/fsm/binding"
	"github.com/leasehold/leasehold/fsm/store"
	"github.com/leasehold/leasehold/fsm/store/internal/btree"
	"github.com/leasehold/leasehold/fsm/store/internal/record"
	"github.com/leasehold/leasehold/fsm/store/internal/storetest"
)

// TestRestoreRefusesABindingThatEndedByItself sets the bit of an end on a binding in force.
func TestRestoreRefusesABindingThatEndedByItself(t *testing.T) {
	s := store.New()
	storetest.ApplyClients(s, storetest.BenchStart, storetest.AsIs, 1)
	s.Maintain(storetest.Context(s).Index+1, storetest.BenchStart+7200_000, 1)
	v := s.Snapshot()
	defer v.Release()
	var buf bytes.Buffer
	if _, err := v.WriteTo(&buf); err != nil {
		t.Fatal(err)
	}
	var p btree.Path
	p.Seek(storetest.Clients(s).Root, storetest.Clients(s).Height, &record.Key{})
	p.Settle()
	refused, ended := 0, 0
	for e := range p.Record().All {
		octets := bytes.Clone(buf.Bytes())
		at := bytes.Index(octets, e)
		octets[at] ^= record.PackedInferred
		_, err := store.Restore(bytes.NewReader(octets))
		if refuse := e.State() == binding.Active; (err != nil) != refuse {
			t.Errorf("bit turned of an entry that is %v: %v", e.State(), err)
		} else if refuse {
			refused++
		}
		if e.Inferred() {
			ended++
		}
	}
	if refused != 1 || ended != 1 {
		t.Errorf("%d refused, %d ended, want one of each", refused, ended)
	}
}
