package node

import (
	"cmp"
	"context"
	"log/slog"
	"runtime"

	"github.com/leasehold/leasehold/cmd/leasehold/internal/config"
	"github.com/leasehold/leasehold/cmd/leasehold/internal/daemon"
	"github.com/leasehold/leasehold/internal/connlimit"
	"github.com/leasehold/leasehold/protocol/bulk"
)

// Numbers of file descriptors that a node needs with any configuration.
const (
	ownFiles         = 160 // for files, listeners, connections between nodes, and 32 connections to the Raft port that have sent nothing yet
	closingBulkConns = 48  // for connections of relays that were refused or evicted, and are not closed yet
	gossipConns      = 32
	minRelayConns    = 10 // bulk.max_connections is never lowered below this, even if no descriptors are left (BULK_LQ_MAX_CONNS, RFC 5460 5.6)
)

// fileBudget divides the file descriptors of the process among its ports. So connections to one port cannot use up the descriptors that other
// ports or files need.
type fileBudget struct {
	http, grpc, gossip connlimit.Limit
	reserved           int // descriptors for everything except the connections of relays
	strangers          int // tls.max_strangers, lowered to fit the available descriptors. A reload does not change it
	families           int // the number of address families in use. Each has its own TCP server, and the bulk.* limits apply to each
}

func newFileBudget(cfg *config.Config, files int) fileBudget {
	grpc := min(max(files/4, 16), 4096)
	b := fileBudget{
		http:     daemon.HTTPLimit(files),
		grpc:     connlimit.Limit{Total: grpc, PerPeer: grpc / 2},
		gossip:   connlimit.Limit{Total: gossipConns, PerPeer: gossipConns / 2},
		families: 1,
	}
	b.reserved = ownFiles + closingBulkConns + b.http.Total + b.grpc.Total + b.gossip.Total
	if cfg.UDP.Enabled {
		b.reserved += cmp.Or(cfg.UDP.Sockets, runtime.GOMAXPROCS(0)) + len(cfg.UDP.Multicast)
	}
	if cfg.Leasequery.ListenIPv4.IsValid() {
		b.families, b.reserved = 2, b.reserved+closingBulkConns+2
	}
	if left := files - b.reserved; cfg.TLS.Mode != config.TLSOff {
		b.strangers = min(cfg.TLS.MaxStrangers, max(left-b.families*cfg.Bulk.MaxConnections, left/4, 1))
	}
	return b
}

// lowerLimits lowers the limits for relays until they fit into the remaining file descriptors, and logs each change. bulk.max_waiting is set
// last, so waiting connections get only the descriptors that are still free.
func (b fileBudget) lowerLimits(c bulk.Config, files int, log *slog.Logger) bulk.Config {
	strangers := 0
	if c.TLS.Credentials != nil {
		strangers = max(c.TLS.MaxStrangers, 0)
	}
	subscriptions := 0
	if c.Active.Enabled {
		subscriptions = c.Active.MaxSubscriptions
	}
	needed := b.reserved + strangers + subscriptions + b.families*(c.MaxConnections+c.MaxWaiting)
	level := slog.LevelWarn
	lower := func(key string, limit *int, to int) {
		if to < *limit {
			log.Log(context.Background(), level, "lowered "+key+", because the process may not open enough files; raise LimitNOFILE of the unit, or ulimit -n, and restart",
				"configured", *limit, "lowered_to", to, "open_files", files, "open_files_advised", advisedFiles(needed-b.http.Total-b.grpc.Total))
			*limit = to
		}
	}
	if strangers > 0 && b.strangers > 0 {
		lower("tls.max_strangers", &c.TLS.MaxStrangers, b.strangers)
	}
	left := files - b.reserved - b.strangers
	// Subscriptions are never idle, and must leave room for the queries with which relays recover.
	lower("bulk.max_connections", &c.MaxConnections, max(max(left-subscriptions, left/2)/b.families, minRelayConns))
	if left -= b.families * c.MaxConnections; c.Active.Enabled {
		lower("active.max_subscriptions", &c.Active.MaxSubscriptions, max(left, 1))
		left -= c.Active.MaxSubscriptions
	}
	level = slog.LevelInfo // a relay that cannot wait asks again
	lower("bulk.max_waiting", &c.MaxWaiting, max(left/b.families, 0))
	return c
}

// advisedFiles returns the limit of open files to recommend to the operator. others is the number of descriptors that the node needs for
// everything except the HTTP and gRPC ports. These two ports take up to 5/16 of the limit.
func advisedFiles(others int) int { return others*16/11 + 32 }
