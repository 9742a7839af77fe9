package kea

import (
	"cmp"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"time"

	"github.com/leasehold/leasehold/feed"
	"github.com/leasehold/leasehold/feed/internal/condition"
	"github.com/leasehold/leasehold/feed/kea/internal/control"
	"github.com/leasehold/leasehold/feed/kea/internal/database"
	"github.com/leasehold/leasehold/feed/kea/internal/input"
	"github.com/leasehold/leasehold/feed/kea/internal/keaconfig"
	"github.com/leasehold/leasehold/feed/kea/internal/keastate"
	"github.com/leasehold/leasehold/feed/kea/internal/leasefile"
	"github.com/leasehold/leasehold/feed/kea/internal/pages"
	"github.com/leasehold/leasehold/feed/kea/internal/push"
	"github.com/leasehold/leasehold/feed/kea/internal/scan"
	"github.com/leasehold/leasehold/feed/kea/internal/sender"
	"github.com/leasehold/leasehold/internal/host"
	ingestv1 "github.com/leasehold/leasehold/proto/ingest/v1"
)

// Control is a client of Kea's command API. It is safe for concurrent use.
type Control = control.Control

// ControlConfig has the address, credentials and timeout for Kea's command API.
type ControlConfig = control.ControlConfig

// NewControl returns a client of Kea's command API. NewControl opens no connection.
func NewControl(config ControlConfig) (*Control, error) { return control.NewControl(config) }

// ServerConfig specifies how a Server gets the leases of one Kea, or of an HA pair. At least one of Leases, Database, Control and Push must be set.
type ServerConfig struct {
	Leases    string           // path of the lease file to follow; may be empty
	KeaConfig string           // path of Kea's configuration file, for the links if Control does not return them; may be empty
	Control   *control.Control // client of Kea's command API; may be nil
	// Database is Kea's SQL database, whose log is followed in place of a lease file. Control then gives only Kea's links and its status. Without
	// Control and KeaConfig, the source reads the leases of DHCPv6, unless IPv4 is set.
	Database DatabaseConfig

	// IPv4 selects Kea's DHCPv4 server. If it is false, the family is learned from the lease file, the command API, the configuration file or the
	// first lease update from Kea. If one Kea control agent serves both DHCPv4 and DHCPv6, the source uses DHCPv6, unless the lease file or the
	// configuration file belongs to the DHCPv4 server.
	IPv4 bool

	Push         net.Listener // listener for the lease updates ("pushes") of Kea's HA hook; may be nil. Serve closes it
	PushUser     string       // user that Kea must send to the Push listener (HTTP basic authentication); empty: no authentication
	PushPassword string       // password of PushUser
	PushTLS      *tls.Config  // TLS configuration of the Push listener, see PushFiles; nil: plain HTTP
	// PushEarly makes the Server answer Kea's lease update as soon as the update is queued, before the cluster has acknowledged it. Kea has only
	// one request in flight on a connection, so Kea then sends faster and queues less. Use PushEarly if Kea has "wait-backup-ack": false, so that
	// no DHCP client waits for the answer. If the agent crashes, the queued updates are lost, and the next resync must restore them. So PushEarly
	// needs Leases or Control.
	PushEarly bool

	// Resync is the interval between scheduled resyncs. If it is 0, the interval depends on the inputs. With a lease file or Database, it is
	// DefaultResync. With Control alone, it is control.DefaultPoll. With Control and Push, it is between these two values, and is chosen so that Kea
	// spends 1 % of its time on listing leases.
	Resync time.Duration
	Page   int          // leases per page of the command API; 0: 200
	Logger *slog.Logger // nil: nothing is logged
	Host   *host.Host   // replaces the machine in this module's tests; leave it nil

	now          func() time.Time
	pollInterval time.Duration // 0: keastate.IdlePoll
}

// DefaultResync is the default interval between scheduled resyncs, if the source also receives the changes between resyncs.
const DefaultResync = time.Hour

// Server is a feed.Source that follows a running Kea. It combines up to three inputs: the lease file or the log of Kea's database, the lease lists
// of Kea's command API, and the lease updates ("pushes") of Kea's HA hook. For the pushes, the Server acts as a backup peer of Kea. Resyncs come
// from the database if it is configured, else from the command API, and else from the lease file. If a line of the lease file cannot be read, the
// Server gets that lease from the command API.
//
// Two methods run concurrently: the program calls Serve once, and the agent calls Run. Pushes that arrive between two calls of Run are queued.
type Server struct {
	config ServerConfig
	kea    *keastate.State
	report *input.Reporter
	pushes *push.Receiver
	sender *sender.Sender

	// What the inputs of one run leave to those of the next run.
	filePast     leasefile.Past
	databasePast database.Past
	listMemory   control.Memory
	listLedger   pages.Ledger
}

// NewServer returns a source that follows a running Kea. NewServer starts nothing and opens nothing. The error wraps scan.ErrConfig.
func NewServer(config ServerConfig) (*Server, error) {
	sql := config.Database != DatabaseConfig{}
	roles := input.Roles{Journal: config.Leases != "" || sql, Lister: config.Control != nil && !sql, Pusher: config.Push != nil}
	if err := config.Database.Validate(); sql && err != nil {
		return nil, fmt.Errorf("%w: database: %w", scan.ErrConfig, err)
	}
	switch {
	case sql && config.Leases != "":
		return nil, fmt.Errorf("%w: both a lease file and a database, but Kea writes only one of them", scan.ErrConfig)
	case roles == input.Roles{}:
		return nil, fmt.Errorf("%w: neither a lease file, nor a database, nor Kea's command API, nor a listener for pushes", scan.ErrConfig)
	case config.PushUser == "" && config.PushPassword != "":
		return nil, fmt.Errorf("%w: pushes have a password but no user", scan.ErrConfig)
	case config.PushEarly && !roles.CanResync():
		return nil, fmt.Errorf("%w: pushes can be answered early only with a lease file or Kea's command API, which replace lost pushes", scan.ErrConfig)
	}
	interval := cmp.Or(max(config.Resync, 0), DefaultResync)
	if config.Resync <= 0 && roles == (input.Roles{Lister: true}) {
		interval = control.DefaultPoll
	}
	s := &Server{config: config, kea: newState(config)}
	s.report = input.NewReporter(s.kea.Log, s.kea.Now)
	s.pushes = push.NewReceiver(push.Config{Listener: config.Push, User: config.PushUser, Password: config.PushPassword, TLS: config.PushTLS,
		AnswerEarly: config.PushEarly, ResyncInterval: interval, Roles: roles, Kea: s.kea, Report: s.report})
	s.sender = sender.New(sender.Config{Roles: roles, NewJournal: s.newJournal, NewLister: s.newPageReader, Asker: pages.NewAsker(s.kea, s.report),
		Pusher: s.pushes, Kea: s.kea, Report: s.report, ResyncInterval: interval, EarlyAnswers: config.PushEarly})
	return s, nil
}

func newState(config ServerConfig) *keastate.State {
	kea := keastate.New(keastate.Config{Control: config.Control, ConfigFile: config.KeaConfig, LeaseFile: config.Leases, Log: config.Logger, Now: config.now,
		PollInterval: config.pollInterval, Host: config.Host})
	if config.IPv4 {
		kea.Family.Set(scan.IPv4)
	}
	return kea
}

func (s *Server) newJournal() input.Journal {
	if s.config.Leases == "" {
		return database.NewInput(s.config.Database, s.kea, s.report, s.sender.Roles, &s.databasePast)
	}
	countRefused := func(e *scan.LineError) {
		if !e.Kept {
			s.report.Refused.Add(1)
		}
	}
	return leasefile.NewInput(leasefile.NewFollower(leasefile.FollowConfig{Path: keaconfig.BehindLinks(s.kea.LeaseFile), Logger: s.kea.Log,
		Report: countRefused, Past: &s.filePast, Family: s.kea.Family, Host: s.config.Host, Lister: s.sender.Roles.Lister}), s.kea, s.sender.Roles)
}

func (s *Server) newPageReader() input.Lister {
	return pages.NewPageReader(pages.PageReaderConfig{Kea: s.kea, Report: s.report, Roles: s.sender.Roles, Page: s.config.Page,
		Every: s.sender.ResyncInterval, Sooner: s.config.Resync <= 0, Memory: &s.listMemory, Ledger: &s.listLedger})
}

var (
	_ feed.Reporter = (*Server)(nil)
	_ feed.Looker   = (*Server)(nil)
	_ feed.Namer    = (*Server)(nil)
)

// Serve acts as a backup peer of Kea's HA hook, and receives the lease updates that the hook sends. It returns nil when ctx ends, or
// immediately if ServerConfig.Push is nil. It returns an error if the listener fails. Call Serve once, concurrently with Run.
func (s *Server) Serve(ctx context.Context) error { return s.pushes.Serve(ctx) }

// Run sends Kea's leases and then their changes, until ctx ends. See feed.Source.
func (s *Server) Run(ctx context.Context, sink feed.Sink) error {
	s.kea.ReadFamily()
	err := s.sender.Run(ctx, sink)
	if errors.Is(context.Cause(ctx), feed.ErrOtherFamily) && !s.config.IPv4 {
		s.forgetFamily()
	}
	return err
}

// forgetFamily forgets the family and all leases, because the cluster stores the other family for this source. The operator may then put the right
// file in place, or start the right server. If pushes alone have set the family, they came from the wrong server.
func (s *Server) forgetFamily() {
	var next scan.Family
	if !s.sender.Roles.CanResync() && s.kea.ConfigFile == "" {
		next = s.kea.Family.Get().Other()
	}
	s.kea.Family.Set(next)
	s.sender.ForgetLeases()
	s.listLedger = pages.Ledger{}
}

// Look proves what the Server's inputs can prove: see feed.Looker. It reads the lease file, or the database's log, to its end. If there is
// neither, or the file proves nothing, Look returns the begin of Kea's last list, looks up the keys of the request, and brings the next list forward where that is cheap.
// Pushes alone prove nothing for DHCPv4.
func (s *Server) Look(ctx context.Context, request *ingestv1.Look) feed.Proof {
	return s.sender.Look(ctx, request)
}

// Condition returns the current state of the source and of Kea. It is safe for concurrent use.
func (s *Server) Condition() feed.Condition {
	s.kea.Clock.CheckLocalStep(s.kea.Now()) // the agent asks every few seconds, also while the sender waits for the cluster
	c := feed.Condition{Refused: s.report.Refused.Load(), PairState: s.kea.PairState(), Service: s.sender.Service.Result(), ReadsChanges: s.sender.Roles.Journal}
	c.Skew, c.Measured = s.kea.Clock.Skew()
	if setup := s.kea.Setup(); setup != nil {
		c.Unstored = setup.Unstored
	}
	return condition.With(c, s.sender.Problems(), s.IPv4())
}

// IPv4 reports whether the source is known to follow Kea's DHCPv4 server. It is safe for concurrent use.
func (s *Server) IPv4() bool { return s.kea.IPv4() }

// NameServer returns the "this-server-name" of Kea's HA hook: see feed.Namer. The first call reads Kea's configuration; later each resync does.
func (s *Server) NameServer(ctx context.Context) feed.ServerName {
	if !s.sender.Roles.CanResync() { // only at a resync would the cluster drop the host's name
		return feed.ServerName{}
	}
	if s.kea.Setup() == nil {
		s.kea.NoteSetup(s.kea.ReadSetup(ctx))
	}
	return s.kea.Setup().Name
}
