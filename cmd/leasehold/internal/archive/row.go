package archive

import (
	"bytes"
	"encoding/binary"
	"encoding/json"
	"iter"
	"slices"

	"github.com/cespare/xxhash/v2"
	"google.golang.org/protobuf/proto"

	adminv1 "github.com/leasehold/leasehold/proto/admin/v1"
)

// newLine and newSource are the end reasons of a row whose lease has moved to another line or source, and continues in the next row.
const newLine, newSource = "new line", "new source"

// row is a row of the table leases, joined with its row of the table places.
type row struct {
	id, from, until int64 // from and until are in milliseconds; until has the value never while the lease has not ended
	reason          string
	lease           *adminv1.EventLease
	unseen          map[int64]int64 // from when until when the client may have been without the lease; this may reach beyond the row's times
}

// selectRows iterates over rows of the table leases. rest is the end of the SQL query, starting with WHERE. The loop body must not use the database.
func (d *database) selectRows(rest string, args ...any) iter.Seq[row] {
	return func(yield func(row) bool) {
		r, l, sum, unseen := row{}, &adminv1.EventLease{}, int32(0), []byte(nil)
		for range d.scanEach([]any{&r.id, &r.from, &r.until, &r.reason, &l.Address, &l.Client, &l.Mac, &l.HostName, &l.Port, &l.Uplink, &l.RemoteId, &l.SubscriberId,
			&l.Source, &l.Link, &l.Relay, &l.RelayId, &sum, &unseen}, `SELECT l.id, from_ms, ifnull(until_ms, 1<<60), ifnull(reason, ''), address, client, mac, host_name, port, uplink,
			remote_id, subscriber_id, source, link, relay, relay_id, checksum, unseen FROM leases l LEFT JOIN places p ON p.id = place `+rest, args...) {
			if r.unseen = nil; sum != checksumOf(l, r.from) || unseen != nil && json.Unmarshal(unseen, &r.unseen) != nil {
				d.err = errDamaged
			}
			if r.lease = proto.CloneOf(l); d.err != nil || !yield(r) {
				return
			}
		}
	}
}

// checksumOf returns a checksum of the columns that never change. SQLite notices a lost page, but not wrong octets within a page.
func checksumOf(l *adminv1.EventLease, from int64) int32 {
	b := binary.AppendVarint(make([]byte, 0, 512), from)
	for _, text := range [...]string{l.GetAddress(), l.GetSource(), l.GetLink(), l.GetRelay()} {
		b = append(append(b, text...), 0)
	}
	for _, id := range [...][]byte{l.GetClient(), l.GetMac(), l.GetHostName(), l.GetPort(), l.GetUplink(), l.GetRemoteId(), l.GetSubscriberId(), l.GetRelayId()} {
		b = append(append(b, id...), 0)
	}
	return int32(xxhash.Sum64(b))
}

// whereBeganBefore selects the rows of an address that began before a time, the newest first.
const whereBeganBefore = "WHERE address = ? AND from_ms < ? ORDER BY from_ms DESC, l.id DESC"

// sameHolding reports whether two leases of one address have the same client, line, relay and source, so that they belong in one row.
func sameHolding(a, b *adminv1.EventLease) bool {
	a = proto.CloneOf(a)
	if a.HostName, a.Link = b.GetHostName(), b.GetLink(); len(a.GetClient()) > 0 {
		a.Mac = b.GetMac()
	}
	return proto.Equal(a, b)
}

// sameClient reports whether two leases are of one client.
func sameClient(a, b *adminv1.EventLease) bool {
	return bytes.Equal(a.GetClient(), b.GetClient()) && (len(a.GetClient()) > 0 || bytes.Equal(a.GetMac(), b.GetMac()))
}

// searchTermsOf returns the ids by which a lease can be found. It removes the zero octet with which some relays end a text.
func searchTermsOf(l *adminv1.EventLease) [5][]byte {
	text := func(id []byte) []byte { return bytes.TrimSuffix(id, []byte{0}) }
	return [...][]byte{text(l.GetClient()), text(l.GetMac()), text(l.GetPort()), text(l.GetRemoteId()), text(l.GetSubscriberId())}
}

// keyOf returns the value that the table keys stores so that a row can be found by a search term. From high to low, its bits are: the row id
// without its low 16 bits, 24 bits of the term's hash, and the low 16 bits of the row id. So new rows touch only the last pages of the table,
// and a search needs one step for each 65,536 rows. Five ordinary indexes would double the file, and write five pages for each row.
func keyOf(term []byte, id int64) int64 {
	return id>>16<<40 | int64(xxhash.Sum64(term)>>40)<<16 | id&0xffff
}

// keysOf returns the six keys of a row: one for each of the five search terms, and one for the address. For an empty term, it repeats the key
// of the address.
func keysOf(l *adminv1.EventLease, id int64) []any {
	keys := slices.Repeat([]any{keyOf([]byte(l.GetAddress()), id)}, 6)
	for i, term := range searchTermsOf(l) {
		if len(term) > 0 {
			keys[i] = keyOf(term, id)
		}
	}
	return keys
}

// whereSearchTerm selects the rows that may contain a search term, the newest first. Its arguments are keyOf(term, 0), and then the end and
// the start of the time range.
const whereSearchTerm = `WHERE l.id IN (
	WITH RECURSIVE part(n) AS (SELECT (SELECT min(key) FROM keys) >> 40 UNION ALL
		SELECT (SELECT min(key) FROM keys WHERE key >= (n+1) << 40) >> 40 FROM part WHERE n IS NOT NULL)
	SELECT (n << 16) | (key & 65535) FROM part CROSS JOIN keys WHERE key BETWEEN (n << 40) + ?1 AND (n << 40) + ?1 + 65535
) AND from_ms < ?2 AND ifnull(until_ms, 1<<60) > ?3 ORDER BY l.id DESC`
