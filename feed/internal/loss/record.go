// Package loss decides whether a DHCP server may have lost leases. Sources only report what they observe. A Record turns these observations into the
// fields Memory and Lost of each resync (feed.Statement). Memory identifies the server's lease data: a resync with a new Memory does not end the
// leases that it lacks. Lost tells the cluster that the server may have given leases which were never sent.
//
//	Kind          the source has seen                                        the next resync
//	(none)        the same data goes on                                      keeps the Memory, and so ends the leases that it lacks
//	Replaced      the data was loaded again, replaced or damaged             has a new Memory
//	Rewritten     the file was written anew, and is not read yet             has a new Memory, unless Continued follows
//	Continued     the rewritten file has what the old one had                keeps the Memory
//	RanOut        a listed lease has run out, so a clock may have been set   has a new Memory
//	Lost          the server has given leases that its data lacks            says Lost, until one such resync is acknowledged
//	LostIfAlone   the same, but a partner would give them back               the same, without a partner
//	LostIfPaired  an older lease was stored over a newer one                 the same, with a partner
//
// The agent has a Record of its own, for a rule that applies to all sources. The agent may have failed to deliver a lease to the cluster in an earlier epoch
// (a numbered series of batches). If a resync lacks that lease and has a new Memory, the resync says Lost.
//
// Some resyncs must end no lease, although the server's data is intact. That is so after a clock was set, or if the resync is not a complete list.
// Such a resync gets a SpareMemory.
//
// If Kea has not written its lease file, the Kind is LostIfAlone, because Kea fetches its partner's leases at each start. For dhcpd the Kind is Lost,
// because a dhcpd that has a lease file fetches nothing. LostIfPaired needs a partner: a single server stores an older lease over a newer one only if
// somebody has set the clock or changed the lease.
//
// A server that runs without writing its file has lost nothing yet. During that time its source does not confirm that the cluster has all leases, and
// filewatch.LossWatch detects when the server stops. The machine's clock is watched by the sink of package feed, because sources in other modules need that
// check too.
package loss

import (
	"cmp"
	"context"
	"log/slog"
	"math/rand/v2"
	"slices"
)

// Kind is a row of the package's table.
type Kind uint8

// The values of Kind.
const (
	Replaced Kind = iota + 1
	Rewritten
	Continued
	RanOut
	Lost
	LostIfAlone
	LostIfPaired
)

// Record has what a source has seen of its server's data. It must outlive the source's runs. One goroutine at a time uses it. The zero value is
// ready, and logs nothing.
type Record struct {
	Log *slog.Logger

	drawn     uint64 // the random part of the Memory; 0: none was needed yet
	replaced  string // the cause for a new Memory; empty: there is none
	rewritten string // the same, but Continued takes it back
	losses    []report

	undelivered undelivered
}

// report is a loss that the cluster is not known to have.
type report struct {
	kind    Kind
	cause   string
	logged  bool
	begun   bool            // the newest resync reports the loss
	receipt <-chan struct{} // of the last complete resync that reported it
}

// Note takes an observation. Its cause is for the log, and must not be empty.
func (r *Record) Note(kind Kind, cause string) {
	switch kind {
	case Replaced, RanOut:
		r.replaced = cause
	case Rewritten:
		r.rewritten = cause
	case Continued:
		r.rewritten = ""
	case Lost, LostIfAlone, LostIfPaired:
		r.losses = slices.DeleteFunc(r.losses, func(l report) bool { return l.kind == kind })
		r.losses = append(r.losses, report{kind: kind, cause: cause})
	}
}

// SpareMemory returns a new random value for feed.Statement.Memory, never 0. A resync with this value ends no missing lease. The call changes no Record.
func SpareMemory() uint64 { return max(rand.Uint64(), 1) }

// DecideMemory returns the Memory of a resync that begins now. derived is a number that the source has worked out from its server, so that it
// outlives the agent, or 0. It is returned unchanged until an observation speaks against it.
func (r *Record) DecideMemory(derived uint64) uint64 {
	if cause := cmp.Or(r.replaced, r.rewritten); cause != "" {
		r.log(slog.LevelDebug, "this resync ends no missing lease", cause)
		r.replaced, r.rewritten = "", ""
		r.drawn = SpareMemory()
	}
	if derived == r.drawn { // the result would be 0, which means unknown
		r.drawn = SpareMemory()
	}
	return derived ^ r.drawn
}

// DecideLost returns the value of feed.Statement.Lost for a resync that begins now. End that resync with EndResync. A loss that is noted after this call
// belongs to the next resync. A loss that the cluster has acknowledged is not reported again: that would put the source in doubt again, even if the operator
// has ended the doubt. The parameter "paired" says whether the server has a partner, which matters only for LostIfAlone and LostIfPaired.
func (r *Record) DecideLost(paired bool) bool {
	r.losses = slices.DeleteFunc(r.losses, func(l report) bool { return (paired && l.kind == LostIfAlone) || l.isAcknowledged() })
	lost := false
	for i := range r.losses {
		l := &r.losses[i]
		l.begun = paired || l.kind != LostIfPaired
		if !l.begun { // it is kept, because the source may not know of the partner yet
			continue
		}
		if !l.logged {
			r.logLoss(l.cause)
		}
		lost, l.logged = true, true
	}
	return lost
}

func (l *report) isAcknowledged() bool {
	select {
	case <-l.receipt:
		return true
	default:
		return false
	}
}

func (r *Record) logLoss(cause string) {
	r.log(slog.LevelWarn, "the DHCP server may have lost leases; reporting that to the cluster", cause)
}

func (r *Record) log(level slog.Level, message, cause string) {
	if r.Log != nil {
		r.Log.Log(context.Background(), level, message, "cause", cause)
	}
}

// Sink is the part of a feed.Sink that ends a resync.
type Sink interface {
	EndResync(ctx context.Context) error
	Receipt(ctx context.Context) (<-chan struct{}, error)
}

// EndResync ends the resync in sink. If that has reported a loss, r gets its receipt.
func EndResync(ctx context.Context, sink Sink, r *Record) error {
	if err := sink.EndResync(ctx); err != nil || !slices.ContainsFunc(r.losses, func(l report) bool { return l.begun }) {
		return err
	}
	receipt, err := sink.Receipt(ctx)
	if err != nil {
		return err
	}
	for i := range r.losses {
		if l := &r.losses[i]; l.begun {
			l.receipt = receipt
		}
	}
	return nil
}
