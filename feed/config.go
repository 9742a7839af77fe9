package feed

import (
	"cmp"
	"errors"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"os"
	"time"
	"unicode/utf8"

	"google.golang.org/grpc"

	"github.com/leasehold/leasehold/internal/host"
)

// Limits of the contract (proto/ingest/v1, message Changes).
const (
	MaxBatchChanges = 1024      // the maximum number of changes in a batch
	MaxBatchOctets  = 192 << 10 // the maximum size of the encoded changes in a batch, in octets
	maxSourceName   = 255       // the maximum length of a source's name, in octets
)

// ErrConfig is wrapped by every error about an invalid configuration.
var ErrConfig = errors.New("feed configuration")

// ErrDenied means that a node does not allow the agent's certificate to feed the source. Run wraps it if Config.FailIfDenied is set.
var ErrDenied = errors.New("the certificate may not send these leases")

// Config has the source's name, the cluster's addresses and the limits of an Agent. A zero field takes its value from DefaultConfig.
type Config struct {
	Source      string            // name of the DHCP server, or of a pair that shares its leases; 1 to 255 octets
	Cluster     []string          // gRPC addresses of nodes, host:port; tried in this order
	DialOptions []grpc.DialOption // must hold transport credentials
	Instance    string            // name of this agent among the agents of one source; default: see Namer, else the host's name
	Logger      *slog.Logger      // nil: nothing is logged
	Progress    Progress          // is notified of acknowledged leases; may be nil
	Metrics     *Metrics          // exports the agent's metrics; may be nil
	Version     string            // the version that `leasehold sources` shows; only Leasehold's own agent sets it
	Advice      string            // advice for the operator; it is logged while no node accepts the agent's changes

	BatchChanges int // maximum number of changes in a batch, 1 to MaxBatchChanges
	BatchOctets  int // maximum size of a batch's changes in octets, up to MaxBatchOctets; a larger change is sent in its own batch
	MaxPending   int // maximum total size of unacknowledged batches (sent or queued) in octets; at this limit the source blocks

	AnswerTimeout time.Duration // if a node does not answer within this time, the agent tries the next node
	BackoffMin    time.Duration // first pause after all nodes have failed; it doubles after each round of attempts, with jitter
	BackoffMax    time.Duration // longest pause between two rounds of attempts to reach a node
	Linger        time.Duration // how long pending changes may still be sent after ctx has ended
	ReportEvery   time.Duration // interval of the agent's reports to the cluster; at most a second for an IPv4 source
	GiveUp        time.Duration // Run returns ErrGaveUp when nothing was acknowledged for this time; 0: never
	// FailIfDenied makes Run return ErrDenied if the agent's certificate is not allowed to feed the source. Otherwise the agent waits for a new certificate.
	FailIfDenied bool

	Epoch func() uint64 // returns the number of a new epoch, never 0; nil: a random number

	// Certificate returns when the agent's certificate or its CA expires, and the certificate's lifetime. The agent reports both to the cluster.
	// The field is nil if the agent has no certificate.
	Certificate func() (end time.Time, lifetime time.Duration)

	Host *host.Host // replaces the machine in this module's tests; leave it nil
}

// DefaultConfig returns the values that zero fields of a Config get. Source, Cluster and DialOptions have no default.
func DefaultConfig() Config {
	return Config{
		Logger:        slog.New(slog.DiscardHandler),
		Progress:      silent{},
		Advice:        "Start a node, or correct the nodes' addresses if they are wrong",
		BatchChanges:  1024,
		BatchOctets:   128 << 10,
		MaxPending:    16 << 20,
		AnswerTimeout: 30 * time.Second,
		BackoffMin:    50 * time.Millisecond,
		BackoffMax:    2 * time.Second,
		Linger:        2 * time.Second,
		ReportEvery:   5 * time.Second,
		Epoch:         randomEpoch,
	}
}

func randomEpoch() uint64 {
	for {
		if e := rand.Uint64(); e != 0 {
			return e
		}
	}
}

// complete fills in the defaults and checks the configuration. The error wraps ErrConfig and names the field.
func (c Config) complete() (Config, error) {
	d := DefaultConfig()
	if c.Instance == "" {
		c.Instance = hostname()
	}
	c.Logger, c.Advice = cmp.Or(c.Logger, d.Logger), cmp.Or(c.Advice, d.Advice)
	if c.Progress == nil {
		c.Progress = d.Progress
	}
	if c.Epoch == nil {
		c.Epoch = d.Epoch
	}
	for _, n := range []struct{ value, from *int }{
		{&c.BatchChanges, &d.BatchChanges}, {&c.BatchOctets, &d.BatchOctets}, {&c.MaxPending, &d.MaxPending},
	} {
		if *n.value == 0 {
			*n.value = *n.from
		}
	}
	for _, t := range []struct{ value, from *time.Duration }{
		{&c.AnswerTimeout, &d.AnswerTimeout}, {&c.BackoffMin, &d.BackoffMin}, {&c.BackoffMax, &d.BackoffMax}, {&c.Linger, &d.Linger},
		{&c.ReportEvery, &d.ReportEvery},
	} {
		if *t.value == 0 {
			*t.value = *t.from
		}
	}
	return c, c.check()
}

// hostname returns the default of Config.Instance: the host's name, or "unnamed" if it has none.
func hostname() string {
	if name, err := os.Hostname(); err == nil && name != "" {
		return name
	}
	return "unnamed"
}

func (c Config) check() error {
	switch {
	case c.Source == "" || len(c.Source) > maxSourceName:
		return fmt.Errorf("%w: source name of %d octets, want 1 to %d", ErrConfig, len(c.Source), maxSourceName)
	case len(c.Instance) > maxSourceName || !utf8.ValidString(c.Instance):
		return fmt.Errorf("%w: instance name %q, want at most %d octets of UTF-8", ErrConfig, c.Instance, maxSourceName)
	case len(c.Cluster) == 0:
		return fmt.Errorf("%w: no cluster address", ErrConfig)
	case c.BatchChanges < 1 || c.BatchChanges > MaxBatchChanges:
		return fmt.Errorf("%w: batches of %d changes, want 1 to %d", ErrConfig, c.BatchChanges, MaxBatchChanges)
	case c.BatchOctets < 1 || c.BatchOctets > MaxBatchOctets:
		return fmt.Errorf("%w: batches of %d octets, want 1 to %d", ErrConfig, c.BatchOctets, MaxBatchOctets)
	case c.MaxPending < 1:
		return fmt.Errorf("%w: %d octets unacknowledged, want at least 1", ErrConfig, c.MaxPending)
	case c.AnswerTimeout < 0 || c.BackoffMin < 0 || c.BackoffMax < c.BackoffMin || c.GiveUp < 0 || c.Linger < 0 || c.ReportEvery < 0:
		return fmt.Errorf("%w: a duration is negative, or the longest backoff (%v) below the shortest (%v)", ErrConfig, c.BackoffMax, c.BackoffMin)
	}
	return nil
}
