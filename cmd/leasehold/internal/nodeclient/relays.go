package nodeclient

import (
	"context"
	"errors"
	"io"

	"google.golang.org/grpc"

	"github.com/leasehold/leasehold/cmd/leasehold/internal/cli"
	adminv1 "github.com/leasehold/leasehold/proto/admin/v1"
)

// ListRelays returns the report and the relays, from the first node that answers.
func ListRelays(ctx context.Context, call *cli.AdminCall, r *adminv1.ListRelaysRequest) (report *adminv1.RelayReport, relays []*adminv1.Relay, err error) {
	err = call.Ask(ctx, func(ctx context.Context, conn grpc.ClientConnInterface) error {
		report, relays = nil, nil
		stream, err := adminv1.NewRelaysClient(conn).ListRelays(ctx, r)
		for err == nil {
			var part *adminv1.ListRelaysResponse
			if part, err = stream.Recv(); report == nil {
				report = part.GetReport()
			}
			relays = append(relays, part.GetRelays()...)
		}
		if errors.Is(err, io.EOF) {
			return nil
		}
		return err
	})
	return report, relays, err
}

// CountLinks returns the counts of each link, from the first node that answers.
func CountLinks(ctx context.Context, call *cli.AdminCall, prefix string) (links []*adminv1.LinkCount, err error) {
	err = call.Ask(ctx, func(ctx context.Context, conn grpc.ClientConnInterface) error {
		r, err := adminv1.NewRelaysClient(conn).CountLinks(ctx, &adminv1.CountLinksRequest{Prefix: prefix})
		links = r.GetLinks()
		return err
	})
	return links, err
}
