package agent

import (
	"context"
	"log/slog"
	"time"

	"github.com/leasehold/leasehold/cluster/mtls"
	"github.com/leasehold/leasehold/cmd/leasehold/internal/cli"
	"github.com/leasehold/leasehold/cmd/leasehold/internal/config"
	"github.com/leasehold/leasehold/feed/upstream"
	adminv1 "github.com/leasehold/leasehold/proto/admin/v1"
	"github.com/leasehold/leasehold/protocol/starttls"
)

// OpenUpstream creates the source for an upstream leasequery server. That server must not be the cluster that the agent feeds. To check this,
// the source asks the nodes in cluster for their DUID, with the credentials in the argument as.
func OpenUpstream(name string, c *config.Upstream, cluster []string, as *mtls.Credentials, log *slog.Logger) (FeederSource, error) {
	u, err := c.Source()
	if err != nil {
		return FeederSource{}, err
	}
	u.Logger, u.Own = log, func(ctx context.Context) ([]byte, error) { return serverDUID(ctx, cluster, as) }
	u.Requestor.ClientID = cli.NewDUID()
	if t := c.TLS; t.Certificate != "" {
		client, err := starttls.NewClient(starttls.ClientFiles{CA: t.CA, Certificate: t.Certificate, Key: t.Key, ServerName: t.ServerName})
		if err != nil {
			return FeederSource{}, err
		}
		u.Requestor.TLS = client
	}
	s, err := upstream.New(u)
	return FeederSource{Name: name, source: s}, err
}

// serverDUID asks the cluster for the server DUID that it uses in answers to relays.
func serverDUID(ctx context.Context, cluster []string, as *mtls.Credentials) (duid []byte, err error) {
	call := cli.AdminCall{Cluster: cluster, Timeout: 5 * time.Second, As: as}
	err = call.Do(ctx, func(ctx context.Context, admin adminv1.AdminClient) error {
		r, err := admin.Status(ctx, &adminv1.StatusRequest{})
		duid = r.GetServerDuid()
		return err
	})
	return duid, err
}
