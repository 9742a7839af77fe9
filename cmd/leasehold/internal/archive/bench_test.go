package archive

import (
	"cmp"
	"fmt"
	"math/rand/v2"
	"net/netip"
	"os"
	"syscall"
	"testing"
	"time"

	"github.com/leasehold/leasehold/feed/synthetic"
	"github.com/leasehold/leasehold/fsm/binding"
	"github.com/leasehold/leasehold/internal/test/errtest"
	adminv1 "github.com/leasehold/leasehold/proto/admin/v1"
)

// BenchmarkLargeFile gives a million prefixes to ten clients each, in scattered order. The file after the first million is the reference.
func BenchmarkLargeFile(b *testing.B) {
	const prefixes, perSecond, stride = 1_000_000, 5000, 7919
	clients, err := synthetic.New(synthetic.Config{Leases: 20 * prefixes, Relays: 1000, Seed: 1})
	errtest.Must(b, err)
	delegated := func(row int) netip.Prefix { return clients.Client(row * stride % prefixes).Prefix }
	r, rows := newRecorder(b), 0
	r.seeing = r.proving
	r.runTo(10)
	for _, size := range []int{prefixes, 9 * prefixes, 10 * prefixes} {
		began, before := time.Now(), rows
		for rows < size {
			var events []*adminv1.LeaseEvent
			for range perSecond / 10 {
				c := clients.Client(rows)
				relay := clients.Relay(c.Relay)
				l := &adminv1.EventLease{Address: delegated(rows).String(), Source: "kea6", Client: c.DUID, Mac: c.Peer.AsSlice()[10:], HostName: fmt.Append(nil, "router-", rows),
					Port: c.InterfaceID, RemoteId: c.RemoteID[4:], Relay: relay.Link.String(), RelayId: relay.ID, Link: relay.Prefix.String()}
				events, rows = append(events, &adminv1.LeaseEvent{Kind: ends, Lease: l, Reason: "released"}, &adminv1.LeaseEvent{Kind: begins, Lease: l, LastTransactionMs: r.now}), rows+1
			}
			r.send(events...)
			r.runTo(int64(10 + rows/perSecond))
		}
		file, err := os.Stat(r.path)
		var usage syscall.Rusage
		errtest.Must(b, cmp.Or(err, syscall.Getrusage(syscall.RUSAGE_SELF, &usage)))
		b.Logf("%d rows: %.0f rows/s, %d octets a row, at most %d MiB of memory", rows, float64(rows-before)/time.Since(began).Seconds(), file.Size()/int64(rows), usage.Maxrss>>10)
		for _, by := range []string{"address", "DUID"} {
			b.Run(fmt.Sprintf("rows=%d/%s", rows, by), func(b *testing.B) {
				for b.Loop() {
					row := rand.IntN(rows - 10*perSecond)
					f, err := Open(r.path)
					errtest.Must(b, err)
					var a Answer
					duid := binding.FormatDUID(clients.Client(row).DUID)
					if at := time.UnixMilli(t0 + int64(15+row/perSecond)*1000); by == "address" {
						a, err = f.Address(b.Context(), netip.PrefixFrom(delegated(row).Addr().Next(), 128), at, at)
					} else {
						a, err = f.Client(b.Context(), duid, time.Time{}, time.Time{})
					}
					if errtest.Must(b, cmp.Or(err, f.Close())); len(a.Holders) != 1 || a.Holders[0].DUID != duid {
						b.Fatalf("row %d: %+v", row, a)
					}
				}
			})
		}
	}
	began := time.Now()
	r.exec("UPDATE archive SET deleted = 1")
	errtest.Must(b, r.compact(b.Context(), r.now, 0))
	b.Logf("written anew in %.0f s", time.Since(began).Seconds())
}
