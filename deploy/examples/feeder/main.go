// Command feeder is a minimal feeder in Go. It sends all leases of a DHCP server, follows the server's changes, and recovers when
// a node, the leader or the feeder itself fails. feed/README.md shows its Run method.
package main

import (
	"context"
	"log"
	"net/netip"
	"os"
	"os/signal"
	"strings"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials/insecure"

	"github.com/leasehold/leasehold/feed"
	ingestv1 "github.com/leasehold/leasehold/proto/ingest/v1"
)

// server stands for a DHCP server that has one lease.
type server struct {
	memory uint64 // from feed.NewMemory; take a new value whenever the server may have lost leases, as after a restart
}

// Run sends all leases of the example's DHCP server as a resync. It is called when the feeder starts, and again when the cluster has lost
// the session.
func (s *server) Run(ctx context.Context, sink feed.Sink) error {
	if err := feed.BeginStatement(ctx, sink, feed.Statement{Memory: s.memory}); err != nil { // Links: true if it lists links, too
		return err
	}
	if err := sink.Change(ctx, &ingestv1.Change{Change: &ingestv1.Change_Upsert{Upsert: lease(sink.Now())}}); err != nil {
		return err
	}
	if err := sink.EndResync(ctx); err != nil { // leases sent with this memory before, and not now, have ended
		return err
	}
	stored, err := sink.Receipt(ctx)
	if err != nil {
		return err
	}
	select {
	case <-stored: // a majority of the nodes has it on disk
		log.Print("the lease is in the cluster")
	case <-ctx.Done():
		return context.Cause(ctx)
	}
	return nil // a server that keeps running would send its changes here, and Flush, until ctx ends
}

// lease returns the only lease of the example's DHCP server. Its age is calculated relative to now.
func lease(now time.Time) *ingestv1.Lease {
	granted := time.Now().Add(-10 * time.Minute) // when the client last spoke to the server
	return &ingestv1.Lease{
		Kind:    ingestv1.Kind_KIND_NA,
		Address: netip.MustParseAddr("2001:db8:1000::1").AsSlice(),
		Duid:    []byte{0, 3, 0, 1, 2, 0, 0, 0, 0, 1}, Iaid: 1,
		Preferred: 3600, Valid: 7200,
		AgeMs: now.Sub(granted).Milliseconds(),
		Stamp: uint32(granted.Unix()),
		Relays: []*ingestv1.RelayLevel{{ // the relay nearest the server first
			LinkAddress: netip.MustParseAddr("2001:db8:1000::ff").AsSlice(),
			PeerAddress: netip.MustParseAddr("fe80::1").AsSlice(),
			Options: []byte{ // code, length, value
				0, 18, 0, 4, 'e', 't', 'h', '7', // OPTION_INTERFACE_ID: the client's port
				0, 53, 0, 10, 0, 3, 0, 1, 2, 0, 0x5e, 0, 0x53, 9, // OPTION_RELAY_ID, by which a router asks for its leases
			},
		}},
	}
}

func main() {
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt)
	defer stop()
	agent, err := feed.New(feed.Config{
		Source:      "example",
		Cluster:     strings.Split(os.Args[1], ","), // nodes, host:port, tried in turn
		DialOptions: []grpc.DialOption{grpc.WithTransportCredentials(insecure.NewCredentials())},
	}, &server{memory: feed.NewMemory()})
	if err == nil {
		err = agent.Run(ctx)
	}
	if err != nil {
		log.Fatal(err)
	}
}
