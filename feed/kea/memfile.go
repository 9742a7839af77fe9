package kea

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"sync"
	"time"

	"github.com/leasehold/leasehold/feed"
	"github.com/leasehold/leasehold/feed/internal/problem"
	"github.com/leasehold/leasehold/feed/kea/internal/keaconfig"
	"github.com/leasehold/leasehold/feed/kea/internal/keastate"
	"github.com/leasehold/leasehold/feed/kea/internal/leasefile"
	"github.com/leasehold/leasehold/feed/kea/internal/scan"
	"github.com/leasehold/leasehold/feed/kea/internal/strays"
	"github.com/leasehold/leasehold/fsm/binding"
	ingestv1 "github.com/leasehold/leasehold/proto/ingest/v1"
)

// Config has the files and options of a Memfile.
type Config struct {
	// Files are the paths of the lease files. The older files that Kea's lease file cleanup (LFC) keeps next to each one are read too. If several
	// files have a lease for the same address, the lease in the last file is used.
	Files      []string
	KeaConfig  string                // Kea's configuration file, whose subnets become links; empty: no links are sent
	IPv4       bool                  // require DHCPv4 lease files; if false, the first file sets the address family
	ShiftTimes bool                  // shift all times so that the newest transaction in the files happens now
	Logger     *slog.Logger          // nil: nothing is logged
	Progress   feed.Progress         // is notified of the octets read; may be nil
	Report     func(*scan.LineError) // called for each line that is wholly or partly unusable; nil: the first hundred are logged
}

// Memfile is a feed.Source that reads Kea's lease files once.
//
// It does not send expired leases, so the resync removes them from the cluster too. There is one exception: a lease has expired by this
// machine's clock, but was still valid at the time of the newest lease in the files. Then this machine's clock may be ahead, so no lease is
// removed.
type Memfile struct {
	config Config
	family scan.SourceFamily

	mu     sync.Mutex
	totals leasefile.Totals
	strays strays.Counter
}

var _ feed.Reporter = (*Memfile)(nil)
var _ feed.Looker = (*Memfile)(nil)

// NewMemfile returns a source that reads Kea's lease files once. NewMemfile opens nothing. The error wraps scan.ErrConfig.
func NewMemfile(config Config) (*Memfile, error) {
	if len(config.Files) == 0 {
		return nil, fmt.Errorf("%w: no lease file", scan.ErrConfig)
	}
	config.Logger = cmp.Or(config.Logger, slog.New(slog.DiscardHandler))
	if config.Progress == nil {
		config.Progress = noProgress{}
	}
	m := &Memfile{config: config}
	if config.IPv4 {
		m.family.Set(scan.IPv4)
	}
	return m, nil
}

type noProgress struct{}

func (noProgress) Stage(string, string, int64) {}
func (noProgress) Add(int64)                   {}

// Totals has the counters of a run of a Memfile.
type Totals = leasefile.Totals

// Totals returns the counters of the latest run. It is safe for concurrent use.
func (m *Memfile) Totals() leasefile.Totals {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.totals
}

// Condition returns the remark for the operator (feed.Condition.Notice) from the latest run, if there is one. It is safe for concurrent use.
func (m *Memfile) Condition() (c feed.Condition) {
	c.Trouble, c.Notice, c.NoRelayData, c.Away = problem.List{}.Add(m.strays.Problem()).Summary(m.family.Get() == scan.IPv4)
	return c
}

// Look proves nothing: a Memfile does not see what Kea writes after the files were read. See feed.Looker.
func (m *Memfile) Look(context.Context, *ingestv1.Look) feed.Proof { return feed.Proof{} }

// Run sends the links and all valid leases of Kea's files as one resync, and returns. In two cases Run sends single changes instead, so that the
// cluster removes no missing lease: if a line cannot be used, or if a lease may look expired only because this machine's clock is ahead. Run returns
// an error for a file that cannot be read at all. The error names the file; a *keaconfig.ConfigError also names the place in Kea's configuration.
//
// While Run works, an agent may also feed the same source. That agent may send a new lease after Run has read the files, but before the resync begins. The
// resync would remove that lease. To avoid this, Run waits until the cluster has acknowledged the begin of the resync. If Kea has changed the files by then,
// Run reads them again.
func (m *Memfile) Run(ctx context.Context, sink feed.Sink) (err error) {
	m.family.Claim(keastate.FamilyOfFile(m.config.Files[0]))
	var links []binding.Link
	var reserved keaconfig.Reservations
	linked := false // whether these are all links
	if m.config.KeaConfig != "" {
		if links, linked, reserved, err = m.readLinks(); err != nil {
			return err
		}
	}
	var mountErr error // not nil: only the file is mounted, so those that Kea has set aside cannot be seen
	for _, path := range m.config.Files {
		mountErr = cmp.Or(mountErr, feed.CheckMount(path))
	}
	p, err := m.read(ctx, sink)
	defer func() { err = errors.Join(err, p.close()) }()
	if err != nil {
		return err
	}
	if p.isComplete() && p.CountDoubtful() == 0 && mountErr == nil {
		// All: by running this command, the operator declares that the source has no other leases.
		if err := sink.BeginResync(ctx, feed.Statement{Links: linked, All: true, Copy: true, Family: ingestv1.Family(m.family.Get())}); err != nil {
			return err
		}
		if err := awaitReceipt(ctx, sink); err != nil {
			return err
		}
		if p.isOutdated() {
			before := p
			p = nil // so that its index can be freed during the second read
			if err := before.close(); err != nil {
				return err
			}
			if p, err = m.read(ctx, sink); err != nil {
				return err
			}
		}
	}
	whole := p.isComplete() // if not, a lease that seems to be missing may be in a line that cannot be used
	doubtful := p.CountDoubtful()
	m.strays.Begin(links, linked, reserved)
	if err := p.send(sink, links); err != nil {
		return err
	}
	m.strays.End(m.config.Logger)
	switch {
	case !whole:
		m.config.Logger.Warn("removed no leases, because some lines could not be used; correct these lines, and read the files again")
		err = sink.Flush(ctx)
	case mountErr != nil:
		m.config.Logger.Warn("removed no leases: Kea may have more in the files beside its lease file", "reason", mountErr)
		err = sink.Flush(ctx)
	case doubtful > 0:
		m.config.Logger.Warn("removed no leases: some have run out since Kea wrote its newest lease. "+
			"If this machine's clock is ahead, clients still use them", "leases", doubtful, "newest", time.Unix(p.Totals.Newest, 0).UTC())
		err = sink.Flush(ctx)
	case !p.isComplete():
		err = errors.New("the lease files have changed while they were read; removed no leases: try again")
	default:
		err = sink.EndResync(ctx)
	}
	if err != nil {
		return err
	}
	p.logTotals()
	return nil
}

// read opens and indexes Kea's lease files. The caller must close the returned run even after an error; closing a nil run is safe.
func (m *Memfile) read(ctx context.Context, sink feed.Sink) (*memfileRun, error) {
	files, err := m.open(ctx)
	if err != nil {
		return nil, err
	}
	p, err := newMemfileRun(ctx, m, files)
	if err != nil {
		return p, err
	}
	if p.now = sink.Now(); !m.config.ShiftTimes { // with shifted times, Kea's newest lease has the current time
		p.SetNow(p.now.Unix())
	}
	if err := p.buildIndex(); err != nil {
		return p, err
	}
	sink.Expect(int64(p.Len()))
	return p, nil
}

// awaitReceipt waits until the cluster has acknowledged everything that was sent.
func awaitReceipt(ctx context.Context, sink feed.Sink) error {
	receipt, err := sink.Receipt(ctx)
	if err != nil {
		return err
	}
	select {
	case <-receipt:
		return nil
	case <-ctx.Done():
		return context.Cause(ctx)
	}
}

// readLinks reads Kea's configuration, and logs the parts that are skipped. whole is true if the file has all of Kea's subnets.
func (m *Memfile) readLinks() (links []binding.Link, whole bool, reserved keaconfig.Reservations, err error) {
	text, err := keaconfig.OpenConfig(m.config.KeaConfig)
	if err != nil {
		return nil, false, nil, err
	}
	text.Want = m.family.Get()
	m.family.Claim(text.Server())
	links, warnings, err := keaconfig.ReadLinks(text)
	if err != nil {
		return nil, false, nil, err
	}
	for _, w := range warnings {
		m.config.Logger.Warn("cannot use all of Kea's configuration", "place", w.Place, "reason", w.Reason)
	}
	if whole = !keaconfig.ReadDatabase(text).Subnets; !whole {
		m.config.Logger.Warn("cannot read all of Kea's subnets; keeping the links", "reason", keaconfig.SubnetsElsewhere)
	}
	return links, whole, keaconfig.ReadReservations(text), nil
}

// open opens all lease files of Kea, in the order in which they are read.
func (m *Memfile) open(ctx context.Context) ([]leasefile.LeaseFile, error) {
	var files []leasefile.LeaseFile
	for _, path := range m.config.Files {
		set, err := leasefile.OpenWithHeader(ctx, leasefile.RealDisk{}, path)
		if err != nil {
			return nil, errors.Join(err, leasefile.CloseFiles(files))
		}
		files = append(files, set...)
	}
	if len(files) > leasefile.MaxFiles {
		return nil, errors.Join(fmt.Errorf("%w: %d lease files, at most %d", scan.ErrConfig, len(files), leasefile.MaxFiles), leasefile.CloseFiles(files))
	}
	return files, nil
}

// IPv4 reports whether the file has DHCPv4 leases, as far as Run has read it.
func (m *Memfile) IPv4() bool { return m.family.Get() == scan.IPv4 }
