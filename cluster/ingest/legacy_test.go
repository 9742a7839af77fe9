package ingest

import (
	"testing"

	"github.com/leasehold/leasehold/fsm"
	"github.com/leasehold/leasehold/internal/proof"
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
