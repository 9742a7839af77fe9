package simtest

import (
	"context"
	"fmt"
	"io"
	"net"
	"net/http"
	"slices"
	"strings"
	"time"

	"google.golang.org/grpc"

	"github.com/leasehold/leasehold/cluster/rpc"
	adminv1 "github.com/leasehold/leasehold/proto/admin/v1"
)

// operatorPatience is how long an operator's command waits for one node.
const operatorPatience = 10 * time.Second

// call runs an operator's command at a node.
func (w *world) call(n *node, command func(context.Context, *grpc.ClientConn) error) error {
	conn, err := grpc.NewClient(n.address(grpcPort), append(rpc.DialOptions(), grpc.WithContextDialer(w.operator.dial))...)
	must(err)
	defer conn.Close()
	ctx, cancel := context.WithTimeout(w.ctx, operatorPatience)
	defer cancel()
	return command(ctx, conn)
}

// callAny tries the nodes in turn.
func (w *world) callAny(command func(context.Context, *grpc.ClientConn) error) (err error) {
	for _, n := range w.nodes {
		if err = w.call(n, command); err == nil {
			break
		}
	}
	return err
}

// get returns a page of a node's HTTP server.
func (w *world) get(n *node, path string) (string, error) {
	transport := &http.Transport{DisableKeepAlives: true, DialContext: func(ctx context.Context, _, address string) (net.Conn, error) {
		return w.operator.dial(ctx, address)
	}}
	response, err := (&http.Client{Transport: transport, Timeout: operatorPatience}).Get("http://" + n.address(httpPort) + path)
	if err != nil {
		return "", err
	}
	defer response.Body.Close()
	body, err := io.ReadAll(response.Body)
	return string(body), err
}

// transferLeadership is `leasehold transfer-leadership`, unless the node leads already.
func (w *world) transferLeadership(n *node) error {
	return w.call(n, func(ctx context.Context, conn *grpc.ClientConn) error {
		admin := adminv1.NewAdminClient(conn)
		status, err := admin.Status(ctx, &adminv1.StatusRequest{})
		if err == nil && status.GetLeader() != n.name {
			_, err = admin.TransferLeadership(ctx, &adminv1.TransferLeadershipRequest{To: n.name})
		}
		return err
	})
}

// beginMaintenance is `leasehold sources maintenance` for both sources.
func (w *world) beginMaintenance(name string) (output []string, err error) {
	err = w.forServers(name, func(s *server) { // also if the command seems to fail, it may take effect
		s.inMaintenance = true
		s.pair.noteGivenUp(s.pair.leases...)
	})
	for _, p := range w.pairs {
		output = append(output, outcome(w.callAny(func(ctx context.Context, conn *grpc.ClientConn) error {
			_, err := adminv1.NewSourcesClient(conn).Forget(ctx,
				&adminv1.ForgetRequest{Source: p.source, Instance: name, KeepLeases: true, Absence: adminv1.Absence_ABSENCE_MAINTENANCE})
			return err
		}))...)
	}
	return output, err
}

// showFindings prints the warnings and critical findings of `leasehold doctor`.
func (w *world) showFindings(n *node) []string {
	var ids []string
	if err := w.call(n, func(ctx context.Context, conn *grpc.ClientConn) error {
		overview, err := adminv1.NewMonitorClient(conn).GetOverview(ctx, &adminv1.GetOverviewRequest{})
		for _, f := range overview.GetFindings() {
			w.log.Info("finding", "finding", f)
			if f.GetSeverity() != "note" {
				ids = append(ids, f.GetId())
			}
		}
		return err
	}); err != nil {
		return outcome(err)
	}
	slices.Sort(ids)
	return []string{strings.Join(slices.Compact(ids), ", ")}
}

// showLevel prints whether the cluster is still at the format level of the script's settings.
func (w *world) showLevel(n *node) (output []string) {
	err := w.call(n, func(ctx context.Context, conn *grpc.ClientConn) error {
		status, err := adminv1.NewAdminClient(conn).Status(ctx, &adminv1.StatusRequest{})
		output = []string{"raised"}
		for _, member := range status.GetNodes() {
			if level := member.GetFormatLevel(); member.GetName() == n.name && level <= w.settings.level {
				output[0] = fmt.Sprint("level ", level)
			}
		}
		return err
	})
	return append(output, outcome(err)...)
}
