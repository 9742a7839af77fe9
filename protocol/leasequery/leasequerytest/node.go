package leasequerytest

import (
	"context"
	"errors"
	"time"

	"github.com/leasehold/leasehold/fsm/binding"
	"github.com/leasehold/leasehold/fsm/watch"
	"github.com/leasehold/leasehold/internal/partial"
	"github.com/leasehold/leasehold/internal/proof"
)

// QuietNode is the part of a leasequery.State that most tests do not care about. It is always up to date, and has no agents and no changes.
type QuietNode struct{}

// Fresh implements leasequery.State.
func (QuietNode) Fresh() (time.Duration, bool) { return 0, true }

// ViewAlone implements leasequery.State.
func (QuietNode) ViewAlone() partial.View { return nil }

// ExpectsLeases implements leasequery.State.
func (QuietNode) ExpectsLeases(binding.View) bool { return false }

// PolicyChanged implements leasequery.State.
func (QuietNode) PolicyChanged() binding.Time { return 0 }

// Feed implements leasequery.State.
func (QuietNode) Feed() binding.Feed { return watch.New(1) }

// AwaitProof implements leasequery.State.
func (QuietNode) AwaitProof(context.Context, []proof.Key, time.Duration) (*proof.Set, error) {
	return nil, errors.New("no agent")
}
