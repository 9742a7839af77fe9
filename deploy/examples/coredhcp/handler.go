package leasehold

import (
	"context"
	"fmt"
	"log/slog"
	"time"

	"github.com/insomniacslk/dhcp/dhcpv6"
	"google.golang.org/grpc"

	"github.com/leasehold/leasehold/feed"
	ingestv1 "github.com/leasehold/leasehold/proto/ingest/v1"
)

// Config holds the plugin's settings: the name of the source, and how to reach the cluster.
type Config struct {
	Source      string   // name of this DHCP server in the cluster
	Cluster     []string // gRPC addresses of nodes, host:port
	DialOptions []grpc.DialOption
	// Wait is how long a reply may wait until a majority of the nodes has stored the leases in the reply. After this timeout the reply is dropped,
	// and the client retries. With 0, replies do not wait, and the leases of the last milliseconds are lost if the program ends.
	Wait   time.Duration
	Logger *slog.Logger
}

// queued is the capacity of the queue to the feeder. A reply that finds no room in the queue within queueWait is dropped.
const (
	queued    = 1024
	queueWait = time.Second
)

// Handler takes the leases from coredhcp's replies (Handle), and sends them to the cluster (Run).
type Handler struct {
	config Config
	agent  *feed.Agent
	source *source
}

// New returns a Handler. It sends nothing to the cluster before Run.
func New(config Config) (*Handler, error) {
	if config.Logger == nil {
		config.Logger = slog.New(slog.DiscardHandler)
	}
	s := &source{news: make(chan *news, queued), known: map[string]*ingestv1.Change{}, at: map[string]time.Time{}}
	agent, err := feed.New(feed.Config{Source: config.Source, Cluster: config.Cluster, DialOptions: config.DialOptions, Logger: config.Logger}, s)
	if err != nil {
		return nil, fmt.Errorf("leasehold: %w", err)
	}
	return &Handler{config: config, agent: agent, source: s}, nil
}

// Run sends coredhcp's leases to the cluster until ctx ends.
func (h *Handler) Run(ctx context.Context) error { return h.agent.Run(ctx) }

// Handle is the DHCPv6 handler for coredhcp. It queues the leases that resp grants, or that the client releases or declines. Handle never
// changes the reply. It drops the reply if the queue stays full, or if the timeout Config.Wait expires.
func (h *Handler) Handle(req, resp dhcpv6.DHCPv6) (dhcpv6.DHCPv6, bool) {
	changes, err := changesOf(req, resp)
	switch {
	case err != nil:
		h.config.Logger.Warn("Leases are not told", "error", err)
		return resp, false
	case len(changes) == 0:
		return resp, false
	}
	n := &news{changes: changes, at: time.Now(), receipt: make(chan (<-chan struct{}), 1)}
	room := time.NewTimer(queueWait)
	defer room.Stop()
	select {
	case h.source.news <- n:
	case <-room.C:
		h.config.Logger.Error("The cluster takes too long: a reply is withheld")
		return nil, true
	}
	if h.config.Wait > 0 && !h.acknowledged(n) {
		h.config.Logger.Warn("The cluster did not acknowledge in time: a reply is withheld", "wait", h.config.Wait)
		return nil, true
	}
	return resp, false
}

// acknowledged waits up to Config.Wait, and reports whether the cluster has acknowledged the changes in n.
func (h *Handler) acknowledged(n *news) bool {
	end := time.NewTimer(h.config.Wait)
	defer end.Stop()
	var receipt <-chan struct{}
	select {
	case receipt = <-n.receipt:
	case <-end.C:
		return false
	}
	select {
	case <-receipt:
		return true
	case <-end.C:
		return false
	}
}
