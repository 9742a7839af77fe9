package table

import (
	"time"

	"github.com/leasehold/leasehold/fsm/binding"
	"github.com/leasehold/leasehold/fsm/link"
	"github.com/leasehold/leasehold/fsm/store/internal/btree"
	"github.com/leasehold/leasehold/fsm/store/internal/copies"
	"github.com/leasehold/leasehold/fsm/store/internal/record"
)

// Table holds the entries of all clients, and their indexes. One goroutine writes it. Readers use a View.
type Table struct {
	hash   record.Hasher
	epochs btree.Epochs

	clients   *btree.Tree  // the records
	places    *btree.Tree  // finds the links of a relay's link-address: see census
	addresses *btree.Index // by address and length, with one pair for each entry, active or ended
	duids     *btree.Index // by client DUID; Pair.DUID is 0
	relays    *btree.Index // by relay-id
	remotes   *btree.Index // by remote-id, and by the client-id of an IPv4 lease

	facts [copies.Concerns]*btree.Tree // what each server has reported about an address, in one tree for each concern: see facts.go

	crowd   int     // number of entries from which an address is cached in crowded
	crowded holders // by hash of the address

	links  *link.Table // each client holds a reference to its link in this table
	counts *record.Ledger
	census census
	Sums   sums

	Change       uint64 // the number of the newest change
	marks        marks
	History      binding.Time // how long ends are kept, in milliseconds
	HistorySince binding.Time // the table has all changes since this time
	forgotten    uint64       // number of the newest end that was pruned; valid if HistorySince comes from it

	// Buffers, so that a write allocates nothing.
	encoder    record.Encoder
	entries    []record.Entry
	ids        idHashes
	keptIDs    idHashes
	prefetched prefetched
	fetches    chan *prefetched // for readers
}

// New returns an empty table. It keeps the counts of the sources in counts, which must have a source before its first entry comes.
func New(h record.Hasher, links *link.Table, counts *record.Ledger) *Table {
	t := &Table{hash: h, epochs: btree.NewEpochs(), links: links, counts: counts, census: newCensus(), crowd: crowd, crowded: holders{},
		fetches: make(chan *prefetched, 4)}
	e := &t.epochs
	t.clients, t.places = btree.NewTree(e), btree.NewTree(e)
	t.addresses, t.duids, t.relays, t.remotes = btree.NewIndex(e), btree.NewIndex(e), btree.NewIndex(e), btree.NewIndex(e)
	for i := range t.facts {
		t.facts[i] = btree.NewTree(e)
	}
	return t
}

// Reclaim takes back the memory of released views. Call it before each write. now is cluster time, by which unused memory is returned.
func (t *Table) Reclaim(now binding.Time) {
	t.epochs.Collect()
	t.epochs.Trim(time.UnixMilli(int64(now)))
}

// EndBatch inserts postponed pairs into the indexes, if there are so many that the next view would wait for them.
func (t *Table) EndBatch() { t.flushIndexes(btree.LeftWaiting) }

// flushIndexes inserts the postponed pairs into each index that has more than the given number of them.
func (t *Table) flushIndexes(most int) {
	for _, index := range []*btree.Index{t.duids, t.relays, t.remotes} {
		if len(index.Waiting) > most {
			index.CatchUp()
		}
	}
}

// PlaceOn returns the place of a client on a link.
func (t *Table) PlaceOn(id binding.LinkID, duid []byte) uint64 {
	return record.PlaceOf(id, t.hash.Of(duid))
}

// LinkAddressChanges counts how often a link has got its first lease with a link-address, or lost its last.
func (t *Table) LinkAddressChanges() uint64 { return t.census.changes }
