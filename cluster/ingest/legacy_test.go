package ingest

import (
	"bytes"
	"testing"
	"time"

	"github.com/leasehold/leasehold/fsm"
	"github.com/leasehold/leasehold/internal/proof"
	"github.com/leasehold/leasehold/internal/test/errtest"
	ingestv1 "github.com/leasehold/leasehold/proto/ingest/v1"
)

func TestContactIsProposedOnlyAtLevelsThatKnowIt(t *testing.T) {
	for _, tc := range []struct {
		allows  fsm.Switches
		partner proof.Partner
		isKept  bool
	}{
		{fsm.SwitchesAt(10), proof.Updated, false},
		{fsm.SwitchesAt(11), proof.Updated, true},
		{fsm.SwitchesAt(13), proof.Apart, false},
		{fsm.SwitchesAt(14), proof.Apart, true},
	} {
		if got := fitToLevel(proof.Record{Partner: tc.partner, Contact: 5}, tc.allows); (got.Contact == 5) != tc.isKept {
			t.Errorf("%+v: the contact is at %d", tc, got.Contact)
		}
	}
}

func TestClientIDOfAnEndIsProposedOnlyAtLevelsThatKnowIt(t *testing.T) {
	end := &ingestv1.End4{Address: []byte{192, 0, 2, 10}, HardwareAddress: []byte{1}, ClientId: []byte("the client"), Reason: ingestv1.Reason_REASON_RELEASED}
	batch := &ingestv1.RawBatch{Sequence: 1, Changes: [][]byte{encoded([]*ingestv1.Change{{Change: &ingestv1.Change_End4{End4: end}}})}}
	for level, want := range map[uint32]bool{13: false, 14: true} {
		s := New(nil, atLevel{fsm.New(fsm.Config{}), level}, nil, nil, nil)
		l := newLocalSession(s, nil, session(), "")
		errtest.Must(t, l.greet(ingestv1.Family_FAMILY_IPV4))
		entry, err := l.entry(batch, time.Now())
		errtest.Must(t, err)
		if got := bytes.Contains(entry, end.GetClientId()); got != want {
			t.Errorf("level %d: the entry has the client-id: %v", level, got)
		}
	}
}
