package repotest_test

import (
	"context"
	"log/slog"
	"net/netip"
	"time"

	"google.golang.org/grpc"

	"github.com/leasehold/leasehold/feed"
	ingestv1 "github.com/leasehold/leasehold/proto/ingest/v1"
	"github.com/leasehold/leasehold/protocol/dhcpv6"
	"github.com/leasehold/leasehold/protocol/requestor"
	"github.com/leasehold/leasehold/protocol/starttls"
)

// This file uses the Go packages in the same way as the manual and the examples of the last release. The code is compiled, but never run. If an API change
// forces you to edit this file, the change also breaks users' programs. Then add an upgrade step to the changelog.

type documentedSource struct{}

func (documentedSource) Run(ctx context.Context, sink feed.Sink) error {
	sink.Expect(-1)
	_ = feed.BeginStatement(ctx, sink, feed.Statement{
		Memory: feed.NewMemory(), Links: true, All: true, Clock: true, Skew: time.Second, Family: ingestv1.Family_FAMILY_IPV4,
	})
	_ = sink.Change(ctx, &ingestv1.Change{Change: &ingestv1.Change_Upsert{Upsert: &ingestv1.Lease{Stamp: uint32(sink.Now().Unix())}}})
	_ = sink.Flush(ctx)
	_ = sink.EndResync(ctx)
	stored, err := sink.Receipt(ctx)
	<-stored
	return err
}

func (documentedSource) Look(context.Context, *ingestv1.Look) feed.Proof {
	return feed.Proof{Began: time.Now()}
}

func (documentedSource) Condition() feed.Condition { return feed.Condition{Away: true} }

var (
	_ feed.Source   = documentedSource{}
	_ feed.Looker   = documentedSource{}
	_ feed.Reporter = documentedSource{}

	_ func(feed.Config, feed.Source) (*feed.Agent, error) = feed.New
	_ func(*feed.Agent, context.Context) error            = (*feed.Agent).Run

	_ = feed.Config{Source: "", Cluster: []string{}, DialOptions: []grpc.DialOption{}, Logger: slog.Default(),
		Epoch: func() uint64 { return ingestv1.AgentEpoch(1) }}
)

// This function stands for a user's program that sends leasequeries.
var _ = func(ctx context.Context, nodes []string) []error {
	secure, err := starttls.NewClient(starttls.ClientFiles{Certificate: "", Key: "", CA: ""})
	config := requestor.Config{ClientID: []byte{}, TLS: secure}
	query := requestor.Query{Type: dhcpv6.QueryByAddress, Address: netip.Addr{}, LinkAddress: netip.Addr{}}
	return []error{err, requestor.ErrUnwatched,
		requestor.QueryAny(ctx, nodes, config, query, func(c *requestor.Client) error {
			_, _, _ = c.DUID, c.Prefixes[0].Prefix, c.Prefixes[0].Valid
			return nil
		}),
		requestor.Watch(ctx, nodes, config, requestor.ActiveQuery{Query: query, Full: true}, func(e *requestor.Event) error {
			_, _ = e.Kind == requestor.EventChange, e.Client.Prefixes
			return nil
		}),
	}
}

// This function stands for a user's program that writes and reads DHCPv6 messages.
var _ = func() {
	options, _ := dhcpv6.ClientID("").AppendBinary(nil)
	options, _ = dhcpv6.LQQuery{Type: dhcpv6.QueryByLinkAddress, LinkAddress: netip.Addr{}}.AppendBinary(options)
	stream, _ := dhcpv6.AppendFrame(nil, dhcpv6.Message{Type: dhcpv6.MessageLeasequery, TransactionID: dhcpv6.TransactionID{}, Options: options})

	stream, frame := dhcpv6.OpenFrame(stream)
	stream = dhcpv6.AppendHeader(stream, dhcpv6.MessageLeasequeryData, dhcpv6.TransactionID{})
	stream, data := dhcpv6.OpenOption(stream, dhcpv6.OptionClientData)
	stream, _ = dhcpv6.IAAddress{Address: netip.Addr{}, Preferred: 1, Valid: 1}.AppendBinary(stream)
	stream, _ = dhcpv6.CLTTime(1).AppendBinary(stream)
	stream, _ = dhcpv6.CloseOption(stream, data)
	_, _ = dhcpv6.CloseFrame(stream, frame)

	message, _ := dhcpv6.NewReader(nil, nil).Next()
	m, _ := dhcpv6.ParseMessage(message)
	client, _ := m.Options.First(dhcpv6.OptionClientData)
	_ = dhcpv6.Options(client).All()
}
