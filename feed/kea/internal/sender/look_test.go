package sender

import (
	"testing"

	"github.com/leasehold/leasehold/feed"
	"github.com/leasehold/leasehold/feed/kea/internal/control"
	"github.com/leasehold/leasehold/feed/kea/internal/input"
	"github.com/leasehold/leasehold/feed/kea/internal/keastate"
	ingestv1 "github.com/leasehold/leasehold/proto/ingest/v1"
)

func TestPartnerOfALook(t *testing.T) {
	const none, shared, apart = ingestv1.Partner_PARTNER_NONE, ingestv1.Partner_PARTNER_SHARED, ingestv1.Partner_PARTNER_APART
	known := input.Setup{Known: true}
	for name, tc := range map[string]struct {
		setup                    input.Setup
		state                    string
		cut, stale               bool
		want                     ingestv1.Partner
		listedApart, wantContact bool
	}{
		"alone":                     {setup: known, want: none},
		"only a backup peer":        {setup: known, state: "passive-backup", want: none},
		"database":                  {setup: input.Setup{Known: true, Database: 7}, want: shared},
		"pair":                      {setup: known, state: "load-balancing", want: shared},
		"interrupted":               {setup: known, state: "hot-standby", cut: true, want: apart},
		"no fresh status":           {setup: known, state: "hot-standby", stale: true, want: apart},
		"unknown configuration":     {state: "hot-standby", want: apart, wantContact: true},
		"unknown, and interrupted":  {state: "hot-standby", cut: true, want: apart},
		"unknown, and an old list":  {state: "hot-standby", listedApart: true, want: apart},
		"no updates":                {setup: input.Setup{Known: true, NoUpdates: true}, state: "hot-standby", want: apart},
		"pair with one database":    {setup: input.Setup{Known: true, NoUpdates: true, Database: 7}, state: "partner-down", want: shared},
		"pair with a database each": {setup: input.Setup{Known: true, Database: 7}, state: "partner-down", want: apart},
		"the HA hook has stopped":   {setup: input.Setup{Known: true, Partner: true}, want: apart},
	} {
		kea, status := new(control.Control), &control.Health{Process: true}
		if kea.PairState.Store(&tc.state); tc.state != "" {
			status.Pairs = []control.HARelationship{{State: tc.state, Interrupted: tc.cut}}
		}
		l := look{run: &Run{Sender: New(Config{Kea: keastate.New(keastate.Config{Control: kea})})}, status: status, fresh: !tc.stale, progress: progress{setup: tc.setup}}
		l.listedApart = tc.listedApart
		var got feed.Proof
		l.describePartner(&got)
		if got.InContact != tc.wantContact {
			t.Errorf("%s: in contact: %v", name, got.InContact)
		}
		byDatabase := tc.want == shared && tc.setup.Database != 0
		if got.Partner != tc.want || (got.Database == 7) != byDatabase || got.ByUpdates != (tc.want == shared && !byDatabase) {
			t.Errorf("%s: %+v, want %v", name, got, tc.want)
		}
	}
}
