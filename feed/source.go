package feed

import (
	"context"
	"time"

	ingestv1 "github.com/leasehold/leasehold/proto/ingest/v1"
)

// Source reads the leases of a DHCP server and sends them to a Sink.
type Source interface {
	// Run first sends one resync to the sink: BeginResync, the links (if the source knows them), every lease, EndResync. A source that follows its
	// server then sends changes until ctx ends. A source that has finished returns nil.
	//
	// If the cluster has lost the agent's session (its batch numbers), the agent calls Run again with a new sink. Two calls never overlap. If a
	// method of the sink returns an error, Run must return that error unchanged.
	Run(ctx context.Context, sink Sink) error
}

// Sink receives the changes of a source, in order. Only one goroutine may use it. Its methods block while the unacknowledged data is at its
// limit (Config.MaxPending). They return an error when ctx ends, or an error that wraps ErrOtherFamily.
type Sink interface {
	// Expect announces how many changes the next resync will have, for the progress display. The call is optional.
	Expect(changes int64)
	// BeginResync begins a resync, which s describes.
	BeginResync(ctx context.Context, s Statement) error
	// EndResync completes the resync. The cluster then removes each lease that the resync lacks, if that lease is known to have ended: see
	// Statement.
	EndResync(ctx context.Context) error
	// Now returns the reference time for the ages in the next change: age = Now - the time of the event.
	Now() time.Time
	// Change sends one change. It encodes c before it returns, so the caller may reuse c and its contents. A change that cannot be sent is logged
	// and counted as refused; Change returns no error for it.
	Change(ctx context.Context, c *ingestv1.Change) error
	// Flush sends the pending changes without waiting for a full batch. A source calls it when it has no more changes at the moment. If they
	// only extend leases that were sent before, they may wait for up to a second, or until the next Receipt.
	Flush(ctx context.Context) error
	// Receipt flushes, and returns a channel that is closed when the cluster has acknowledged all earlier changes. These changes then survive the
	// failure of any minority of the nodes. The channel stays open while the cluster is unreachable. If the agent restarts Run, the channel is
	// never closed. So the caller must also wait for ctx.Done.
	Receipt(ctx context.Context) (<-chan struct{}, error)
	// UnhurriedReceipt is like Receipt, but the sink may still delay renewals to send them together. Use it in a source that keeps its changes until
	// they are acknowledged, but does not need the acknowledgement soon. With Receipt, each renewal would be sent alone.
	UnhurriedReceipt(ctx context.Context) (<-chan struct{}, error)
	// HoldsRenewals reports whether the sink is still delaying renewals that were flushed. The last flush has then sent nothing, so a source that
	// limits its rate of flushes need not count that flush.
	HoldsRenewals() bool

	// DataSince gives the time of the oldest transaction in the server's lease file, including the transactions of ended leases. The time is in
	// seconds since 1970 on the server's clock, or 0 for an empty file. Call it before the end of a resync. With this time the cluster can detect that
	// the lease file was lost while no agent was running. Clients may still use the lost leases.
	DataSince(oldest int64)
	// ExpiredUntil gives the expiry time of a lease that the server has dropped as expired, in seconds since 1970 on the server's clock. If this time
	// is in the future, the server's clock was ahead earlier, perhaps while no agent ran. The server may then have dropped leases too early. So the
	// next resync does not end a missing lease that expires before this time: see Statement.Clock.
	ExpiredUntil(expiry int64)
	// ClockSetForward says that the DHCP server's clock was set forward. Call it only if the server runs on another machine, because the sink itself
	// watches the local clock. After the call, resyncs end no missing lease until all leases from before the clock change have expired.
	ClockSetForward()
	// WithoutResync says that the source cannot list all leases, and sends only changes. It is for a source that is a Looker: the agent then calls
	// Look without waiting for a resync.
	WithoutResync()
	// SourceFailed says that the source has failed and will start again. The cluster may lack leases until the end of the next resync.
	SourceFailed()
}

// Condition is the state of a source and of its DHCP server.
type Condition struct {
	Refused  uint64        // number of the server's records that could not be used, since the program started
	Skew     time.Duration // the server's clock minus this machine's
	Measured bool          // whether Skew is valid; false if the server does not report its time
	Trouble  string        // why the source cannot read its server at present, for the operator; empty: no trouble
	Away     bool          // whether the source may be missing the server's new leases; many changes may follow later

	Notice      string // a remark for the operator about a source that works, shown after Trouble; empty: none
	NoRelayData bool   // whether Notice warns that the server does not store relay data
	Stopped     bool   // whether Notice warns that the server seems to have stopped
	RelayNotice string // the part of Notice that NoRelayData refers to; empty: all of Notice
	OtherNotice string // the part of Notice that neither NoRelayData nor Stopped refers to; needed only if one of them is set

	Unstored string // names a setting with which a client may hold more than the server has stored, and the cure; empty: none

	PairState string // the server's state in its high-availability pair, in the server's own words; empty: no pair, or unknown

	ReadsChanges bool // whether a source that can prove by lists is also set up to read its server's lease file or log

	Service *Service // the server's problems and other service state; nil if there is nothing to report
}

// Service describes the problems that prevent a running DHCP server from giving leases, and the parts of its configuration that are not in use. Do not
// modify a Service after it was put into a Condition.
type Service struct {
	Problems []*ingestv1.Problem // with codes such as ingestv1.ProblemNoSocket, the most serious first
	Declined []*ingestv1.Declined

	Relationships []*ingestv1.Relationship // the cluster judges them, together with those of the partners
}

// Reporter is a Source that can report its Condition.
type Reporter interface {
	Source
	// Condition returns the latest known state. It is safe for concurrent use, and does not wait for the server.
	Condition() Condition
}

// Progress receives the progress of long work, for example to draw a progress bar. Its methods may be called from several goroutines.
type Progress interface {
	// Stage begins a stage of the work, with its name, the unit that is counted, and the total. A negative value means that the total is unknown.
	Stage(name, unit string, total int64)
	// Add reports that n more units are done.
	Add(n int64)
}

// silent is a Progress that does nothing.
type silent struct{}

func (silent) Stage(string, string, int64) {}
func (silent) Add(int64)                   {}
