package store_test

import (
	"bytes"
	"math/rand/v2"
	"net/netip"
	"sync"
	"testing"

	"github.com/leasehold/leasehold/fsm/store"
	"github.com/leasehold/leasehold/fsm/store/internal/btree"
	"github.com/leasehold/leasehold/fsm/store/internal/storetest"
	"github.com/leasehold/leasehold/internal/test/fieldtest"
	"github.com/leasehold/leasehold/internal/test/slowtest"
)

var pinsOf = fieldtest.Reader[btree.Epochs, []*btree.Pin]("pins")

// TestReadersWhileWriting has readers take views, hold several at once and read them twice, while bindings come, are renewed
// and end. Under the race detector it shows that nothing a view sees is written, nor used again too early.
func TestReadersWhileWriting(t *testing.T) {
	const clients, rounds, readers = 300, 60, 4
	s := storetest.NewAtNewestLevel()
	storetest.BenchLinks(s)
	done := make(chan struct{})
	var wg sync.WaitGroup
	for reader := range readers {
		wg.Go(func() {
			r := rand.New(rand.NewPCG(uint64(reader), 1))
			type heldOne struct {
				view *store.View
				hash [32]byte
			}
			var views []heldOne
			for last := false; !last; {
				select {
				case <-done:
					last = true
				default:
				}
				v := s.View()
				v.FetchAddresses([]netip.Addr{netip.MustParseAddr("2001:db8:1::1"), netip.IPv6Unspecified(), {}})
				views = append(views, heldOne{v, v.Hash()})
				if i := r.IntN(len(views)); len(views) > 3 || last {
					if views[i].view.Hash() != views[i].hash {
						t.Error("a view changed while it was held")
					}
					views[i].view.Release()
					views = append(views[:i], views[i+1:]...)
				}
			}
			for _, h := range views {
				if h.view.Hash() != h.hash {
					t.Error("a view changed while it was held")
				}
				h.view.Release()
				h.view.Release() // only the first counts
			}
		})
	}
	storetest.Write(s, clients, rounds)
	close(done)
	wg.Wait()
	s.Advance(storetest.Context(s).Index+1, storetest.Context(s).Clock)
	if n := len(pinsOf(storetest.Clients(s).Epochs)); n != 0 {
		t.Errorf("%d pins are left when all views are released", n)
	}
}

// FuzzRestore reads octets that are no snapshot, or were one. What is accepted must be written again as it was.
func FuzzRestore(f *testing.F) {
	s := storetest.NewAtNewestLevel()
	storetest.Write(s, 20, 3)
	v := s.Snapshot()
	defer v.Release()
	var buf bytes.Buffer
	if _, err := v.WriteTo(&buf); err != nil {
		f.Fatal(err)
	}
	f.Add(buf.Bytes())
	f.Fuzz(func(t *testing.T, b []byte) {
		s, err := store.Restore(bytes.NewReader(b))
		if err != nil {
			return
		}
		v := s.View()
		defer v.Release()
		v.Hash()
		if _, err := v.WriteTo(&bytes.Buffer{}); err != nil {
			t.Fatal(err)
		}
	})
}

// TestRestoreOfEveryPrefixFails cuts a snapshot short at every octet.
func TestRestoreOfEveryPrefixFails(t *testing.T) {
	slowtest.Skip(t)
	s := storetest.NewAtNewestLevel()
	storetest.Write(s, 10, 1)
	v := s.Snapshot()
	defer v.Release()
	var buf bytes.Buffer
	n, err := v.WriteTo(&buf)
	if err != nil || n != int64(buf.Len()) {
		t.Fatal(n, err)
	}
	for i := range buf.Len() {
		if _, err := store.Restore(bytes.NewReader(buf.Bytes()[:i])); err == nil {
			t.Fatalf("%d octets of %d are accepted", i, buf.Len())
		}
	}
}
