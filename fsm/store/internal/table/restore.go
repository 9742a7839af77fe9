package table

import (
	"bytes"
	"fmt"
	"io"
	"runtime"
	"sync"

	"github.com/leasehold/leasehold/fsm/link"
	"github.com/leasehold/leasehold/fsm/store/internal/btree"
	"github.com/leasehold/leasehold/fsm/store/internal/record"
	"github.com/leasehold/leasehold/internal/hugepages"
)

// loader fills a table from the records of a snapshot. One goroutine reads, and others make pages of what it has read: see part.
type loader struct {
	table   *Table
	r       io.Reader
	builder btree.TreeBuilder
	pairs   [4][]btree.Bucketed // for the indexes of addresses, DUIDs, relay-ids and remote-ids, by part
	last    record.Record       // a copy of the last record
	lastAt  uint64              // its place
	records uint64
	used    chan []byte // buffers of finished parts, for reuse
}

// Load fills an empty table with the records of a snapshot, whose clients are on these links. Errors about the content wrap
// record.ErrSnapshot.
func (t *Table) Load(r io.Reader, links *link.Table) error {
	t.links, t.epochs.Huge = links, hugepages.New()
	defer func() {
		t.epochs.Huge.End()
		t.epochs.Huge = nil
	}()
	x := &loader{table: t, r: r, builder: btree.TreeBuilder{Tree: t.clients}}
	if err := x.readParts(); err != nil {
		return fmt.Errorf("restore record %d of the store: %w", x.records, err)
	}
	x.finish()
	return nil
}

// readParts reads all records of the snapshot, on as many processors as there are.
func (x *loader) readParts() error {
	workers := runtime.GOMAXPROCS(0)
	stop, todo, queue := make(chan struct{}), make(chan *part), make(chan *part, workers)
	x.used = make(chan []byte, 2*workers)
	links := x.table.links.Snapshot() // taken here, because the first call changes the table
	built := make([]*partBuilder, workers)
	var running sync.WaitGroup
	defer running.Wait()
	defer close(stop)
	running.Go(func() {
		defer close(queue)
		defer close(todo)
		x.read(func(p *part) bool {
			for _, to := range []chan *part{queue, todo} {
				select {
				case to <- p:
				case <-stop:
					return false
				}
			}
			return true
		})
	})
	for i := range workers {
		running.Go(func() {
			for p := range todo {
				if built[i] == nil {
					built[i] = newPartBuilder(x.table, links)
				}
				built[i].build(p)
				close(p.done)
			}
		})
	}
	for p := range queue {
		<-p.done
		if err := x.take(p); err != nil {
			return err
		}
	}
	for _, b := range built {
		if b != nil {
			x.table.addCounts(b.counted)
		}
	}
	return nil
}

// take adds the pages of a finished part to the tree, and keeps its pairs for the indexes.
func (x *loader) take(p *part) error {
	if p.records > 0 {
		if x.records > 0 && !inOrder(x.lastAt, x.last, p.firstAt, p.first) {
			return errOrder
		}
		x.builder.Add(p.pages)
		for i, pairs := range p.pairs {
			x.pairs[i] = append(x.pairs[i], pairs)
		}
		x.last, x.lastAt = bytes.Clone(p.last), p.lastAt
	}
	x.records += p.records
	select {
	case x.used <- p.octets:
	default:
	}
	return p.err
}

// finish builds the store's indexes from the pairs of all parts.
func (x *loader) finish() {
	x.builder.Finish()
	var running sync.WaitGroup
	for i, t := range []*btree.Index{x.table.addresses, x.table.duids, x.table.relays, x.table.remotes} {
		running.Go(func() { t.Build(x.pairs[i], i > 0) }) // an address has a pair for each entry
	}
	running.Wait()
}

// addCounts adds what was counted in a part of a snapshot to the counts of the store.
func (t *Table) addCounts(part *Table) {
	t.Sums.Active += part.Sums.Active
	t.Sums.Ended += part.Sums.Ended
	t.Sums.temporary += part.Sums.temporary
	for bits, n := range part.Sums.Delegated {
		t.Sums.Delegated[bits] += n
	}
	for i, c := range *part.counts {
		(*t.counts)[i].Add(c)
	}
	t.census.join(t.places, &part.census)
}
