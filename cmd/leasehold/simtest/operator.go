package simtest

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"slices"
	"strings"
	"time"

	"google.golang.org/grpc"

	"github.com/leasehold/leasehold/cluster"
	"github.com/leasehold/leasehold/cluster/rpc"
	"github.com/leasehold/leasehold/cmd/leasehold/internal/config"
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
	w.with(func() { extend(&w.electing, restart) })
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
	if len(output) == 0 {
		err = w.forServers(name, func(s *server) { s.exempted = time.Now() })
	}
	return output, err
}

// cureTerminated restarts the servers of a Kea pair that is terminated (docs/kea.md).
func (w *world) cureTerminated() {
	var running []*program
	w.with(func() {
		for _, p := range []*program{w.programs["dhcp1"], w.programs["dhcp2"]} {
			if p.works() && w.pairs[0].isTerminated() {
				running = append(running, p)
			}
		}
	})
	for _, p := range running {
		w.stop(p)
		pause(w.ctx, time.Second)
		w.start(p)
	}
}

// errNotNow means that the manual forbids an operator's command in the present state of the world.
var errNotNow = errors.New("the manual forbids it now")

// forgetMissing is `leasehold sources forget --missing` for both sources, if no customer uses a lease that a server lacks.
func (w *world) forgetMissing() (err error) {
	for _, p := range w.pairs {
		var isSafe bool
		w.with(func() {
			isSafe = !p.anyServer(func(s *server) bool {
				isMissing := func(l *lease) bool { return l.inUse() && s.records[l.address].lease != l }
				return !s.proves() || slices.ContainsFunc(p.leases, isMissing)
			}) && !slices.ContainsFunc(p.leases, func(l *lease) bool { return l.inUse() && l.isGivenUp() })
		})
		if !isSafe {
			return errNotNow
		}
		if err := w.callAny(func(ctx context.Context, conn *grpc.ClientConn) error {
			_, err := adminv1.NewSourcesClient(conn).Forget(ctx, &adminv1.ForgetRequest{Source: p.source, Missing: true})
			return err
		}); err != nil {
			return err
		}
		w.with(func() { w.countEvent(leasesForgotten) })
	}
	return nil
}

// guestNumber gives the guest an address that the nodes' files do not allow.
const guestNumber = 1 << 15

// guest is a relay that may ask only while the policy names it.
type guest struct {
	*process
	mayAsk  bool
	settled spell // the operator knows the policy
}

// changePolicy is `leasehold relays add` for the guest, and the next time `leasehold relays remove`.
func (w *world) changePolicy() error {
	policy := config.Policy{Relays: []config.Relay{{Name: "other", Addresses: []string{"192.0.2.1"}}}}
	w.with(func() {
		w.guest.settled.note(false)
		if w.guest.mayAsk = !w.guest.mayAsk; w.guest.mayAsk {
			policy.Relays = append(policy.Relays, config.Relay{Name: "guest", Addresses: []string{w.guest.machine.ipv4.String()}})
		}
	})
	return w.callAny(func(ctx context.Context, conn *grpc.ClientConn) error {
		_, err := adminv1.NewPolicyClient(conn).Change(ctx, &adminv1.ChangePolicyRequest{Policy: []byte(encode(policy)), AnyVersion: true, Force: true})
		if err == nil {
			w.with(func() {
				w.guest.settled.note(true)
				w.countEvent(policyChanged)
			})
		}
		return err
	})
}

// replaceNode empties the data directory of a stopped node, if the other two work (docs/recovery.md). With remove, it then types
// `leasehold remove`.
func (w *world) replaceNode(n *node, remove bool) error {
	var isSafe bool
	w.with(func() {
		if isSafe = n.process == nil && w.majorities[slices.Index(w.nodes[:], n)].hasLasted(failover); isSafe {
			n.empty()
			w.countEvent(nodeReplaced)
		}
	})
	if !isSafe {
		return errNotNow
	}
	if !remove {
		return nil
	}
	return w.callAny(func(ctx context.Context, conn *grpc.ClientConn) error {
		_, err := adminv1.NewAdminClient(conn).Remove(ctx, &adminv1.RemoveRequest{Id: n.running.ID()})
		if err == nil {
			w.with(func() { w.countEvent(nodeRemoved) })
		}
		return err
	})
}

// recoverCluster is `leasehold recover` at the survivor n, and empties the other nodes (docs/recovery.md, Lost quorum). All nodes must be stopped.
func (w *world) recoverCluster(n *node) error {
	var isSafe bool
	w.with(func() {
		isSafe = !slices.ContainsFunc(w.nodes[:], func(m *node) bool { return m.process != nil || m.isNew })
	})
	if !isSafe || n.computer.clockOffset() != 0 {
		return errNotNow
	}
	a, b := w.others(slices.Index(w.nodes[:], n))
	r := cluster.Recovery{DataDir: n.dataDir, Name: n.name, RaftAddress: n.address(raftPort), GRPCAddress: n.address(grpcPort), Lost: []string{a.name, b.name}}
	if _, err := cluster.Recover(w.ctx, r, w.log); err != nil {
		return err
	}
	w.with(func() {
		a.empty()
		b.empty()
		n.forgetAnswers()
		w.noteRecovery()
	})
	return nil
}

// noteRecovery takes back what the judges demand of the cluster, because the survivor may lack changes. `leasehold routes` must keep its routes.
func (w *world) noteRecovery() {
	w.countEvent(clusterRecovered)
	w.recovered, w.nodeTrouble = time.Now(), time.Now()
	w.router.routes.missedEnds = time.Now()
	w.guest.settled.note(false)
	clear(w.states)
	for _, p := range w.pairs {
		for _, s := range p.servers {
			s.delivered, s.exempted = time.Time{}, time.Time{}
			s.noteAgentStart()
		}
		for _, l := range p.leases {
			clear(l.known)
			l.shownUntil, l.renewalDue = time.Time{}, time.Time{}
		}
	}
}

// showFindings prints the warnings and critical findings of `leasehold doctor`, but not those with an id in except.
func (w *world) showFindings(n *node, except []string) []string {
	var ids []string
	if err := w.call(n, func(ctx context.Context, conn *grpc.ClientConn) error {
		overview, err := adminv1.NewMonitorClient(conn).GetOverview(ctx, &adminv1.GetOverviewRequest{})
		for _, f := range overview.GetFindings() {
			w.log.Info("finding", "finding", f)
			if f.GetSeverity() != "note" && !slices.Contains(except, f.GetId()) {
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
