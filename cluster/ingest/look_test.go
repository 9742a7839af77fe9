package ingest

import (
	"testing"

	"github.com/leasehold/leasehold/internal/proof"
	"github.com/leasehold/leasehold/internal/test/errtest"
	ingestv1 "github.com/leasehold/leasehold/proto/ingest/v1"
)

// TestLookWithoutProofNamesAnotherDatabase: an agent whose Kea writes elsewhere proves nothing, and the other agents must not prove for it either.
func TestLookWithoutProofNamesAnotherDatabase(t *testing.T) {
	for want, looked := range map[uint64]*ingestv1.Looked{7: {}, 8: {Partner: ingestv1.Partner_PARTNER_SHARED, Database: 8}} {
		l := &localSession{looks: looks{sent: &round{done: make(chan struct{})}, newest: proof.Record{Complete: 1, Partner: proof.Shared, Database: 7}}}
		errtest.Must(t, l.takeLooked(looked, 0))
		if got := l.looks.proven(); got.Database != want || got.Complete != 1 {
			t.Errorf("after %v: %+v, want the database %d", looked, got, want)
		}
	}
}

// Leases end by the clock only up to the proof, so no lease ends while its renewal is held.
func TestLookWithHeldRenewalsAnswersOnlyItsQueries(t *testing.T) {
	r := &round{clock: 5000, done: make(chan struct{})}
	l := &localSession{looks: looks{sent: r, newest: proof.Record{Complete: 1}}}
	errtest.Must(t, l.takeLooked(&ingestv1.Looked{AgeMs: new(uint64), Holds: true}, 0))
	if got := l.looks.proven(); got.Complete != 1 || !lookFromWire(r.looked, true).Fresh {
		t.Errorf("the proof is %+v, and the queries get %v", got, r.looked)
	}
}
