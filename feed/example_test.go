package feed_test

import (
	"context"
	"log"

	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials/insecure"

	"github.com/leasehold/leasehold/feed"
	"github.com/leasehold/leasehold/feed/synthetic"
)

// Send a thousand generated leases to the cluster of `leasehold dev`. deploy/examples/feeder shows how to write a Source.
func ExampleNew() {
	source, err := synthetic.New(synthetic.Config{Leases: 1000, Relays: 2})
	if err != nil {
		log.Fatal(err)
	}
	agent, err := feed.New(feed.Config{
		Source:      "example",
		Cluster:     []string{"127.0.0.1:5470"}, // nodes, tried in turn
		DialOptions: []grpc.DialOption{grpc.WithTransportCredentials(insecure.NewCredentials())},
	}, source)
	if err != nil {
		log.Fatal(err)
	}
	// Run returns nil when the source has ended, and the cluster has acknowledged everything.
	if err := agent.Run(context.Background()); err != nil {
		log.Fatal(err)
	}
}
