package archive

import (
	"slices"

	adminv1 "github.com/leasehold/leasehold/proto/admin/v1"
)

// addressRange is a row of the table pools or scopes, without its times. A pool has no source.
type addressRange struct{ source, first, last string }

// setPools stores the current pools and scopes. If they changed while the archive did not run, the time of the change is unknown. So a pool,
// which allows the answer "nobody", gets the shortest possible time, and a scope, which may forbid it, the longest.
func (w *writer) setPools(pools *adminv1.Pools) {
	before, now := w.until-exactMS, pools.GetTimeMs()
	for _, r := range w.keepRanges("pools", "''", appendRanges(nil, "", pools.GetBounds()), before) {
		w.exec("INSERT INTO pools VALUES (?, ?, ?, NULL)", []byte(r.first), []byte(r.last), now)
	}
	var scopes []addressRange
	for _, s := range pools.GetScopes() {
		scopes = appendRanges(scopes, s.GetSource(), s.GetBounds())
	}
	// If the message has pools but no scopes, store one empty scope. It means that any source may have any address.
	if len(scopes) == 0 && len(pools.GetBounds()) > 0 {
		scopes = append(scopes, addressRange{})
	}
	for _, r := range w.keepRanges("scopes", "source", scopes, now) {
		w.exec("INSERT INTO scopes VALUES (?, ifnull(?, x''), ifnull(?, x''), ?, NULL)", r.source, []byte(r.first), []byte(r.last), before)
	}
}

func appendRanges(dst []addressRange, source string, bounds [][]byte) []addressRange {
	for pair := range slices.Chunk(bounds, 2) {
		dst = append(dst, addressRange{source, string(pair[0]), string(pair[len(pair)-1])})
	}
	return dst
}

// keepRanges gives the end time until to the open rows of a table that are not among the wanted ranges. It returns those that the table lacks.
func (w *writer) keepRanges(table, sourceColumn string, wanted []addressRange, until int64) (lacking []addressRange) {
	gone := map[addressRange]int64{}
	var id int64
	var source string
	var first, last []byte
	for range w.scanEach([]any{&id, &source, &first, &last}, "SELECT rowid, "+sourceColumn+", first, last FROM "+table+" WHERE until_ms IS NULL") {
		gone[addressRange{source, string(first), string(last)}] = id
	}
	for _, r := range wanted {
		if gone[r] == 0 {
			lacking = append(lacking, r)
		}
		delete(gone, r)
	}
	for _, id := range gone {
		w.exec("UPDATE "+table+" SET until_ms = ? WHERE rowid = ?", until, id)
	}
	return lacking
}
