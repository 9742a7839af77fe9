package monitor

import (
	"context"
	"slices"
	"sync"
	"time"

	"google.golang.org/grpc/connectivity"

	"github.com/leasehold/leasehold/cluster"
	"github.com/leasehold/leasehold/cluster/membership"
	"github.com/leasehold/leasehold/cmd/leasehold/internal/diagnose"
	"github.com/leasehold/leasehold/cmd/leasehold/internal/policydoc"
	"github.com/leasehold/leasehold/internal/notready"
	adminv1 "github.com/leasehold/leasehold/proto/admin/v1"
)

const (
	askTimeout       = 2 * time.Second        // how long to wait for a member's answer
	reconnectWait    = 300 * time.Millisecond // how long to wait for the connection to a member that may just have come back
	restartGrace     = time.Minute            // how long a member may be away after a planned stop, without a finding
	blockedPortDelay = 20 * time.Second       // if a member does not answer but stays alive in gossip for this long, a blocked port is assumed
)

// gather asks all members in parallel for their facts, and returns the overview.
func (m *Monitor) gather(ctx context.Context) *adminv1.Overview {
	members, gossip := m.deps.Node.Members(), m.deps.Peers()
	m.reconnect(ctx, members)
	o := &adminv1.Overview{Node: m.deps.Node.Name(), ClusterName: m.deps.Config().Cluster.Name, Facts: make([]*adminv1.NodeFacts, len(members))}
	asking, cancel := context.WithTimeout(ctx, askTimeout)
	defer cancel()
	var all sync.WaitGroup
	all.Go(func() { o.Status, _ = m.deps.Admin.Status(asking, &adminv1.StatusRequest{}) }) // the status itself names the members that fail
	if !notready.HasOldState(m.deps.Node.Reasons()) {
		all.Go(func() {
			o.Sources = m.deps.Admin.KnownSources(asking)
			m.deps.NoteSources(o.GetSources())
		})
		all.Go(func() { o.Relays = m.deps.Relays(asking) })
	}
	for i, member := range members {
		all.Go(func() { o.Facts[i] = m.factsOf(asking, member) })
	}
	all.Wait()
	o.Facts = slices.DeleteFunc(o.Facts, func(f *adminv1.NodeFacts) bool { return f == nil })
	for _, f := range o.GetFacts() {
		o.Archives = m.deps.Archives(f.GetArchives()...)
	}
	if diagnose.PoliciesDiffer(o.GetStatus()) {
		files, _ := m.deps.Policy.Files(ctx, &adminv1.PolicyFilesRequest{}) // the result itself names the members that fail
		o.PolicyDifferences = policydoc.Differences(files.GetFiles())
	}
	now := time.Now()
	o.TimeMs = now.UnixMilli()
	m.trackAbsences(o, gossip, now)
	o.Activity = m.trackSources(o.GetSources(), now)
	return o
}

// reconnect resets gRPC's backoff for the members that are alive in gossip. Otherwise a node that has just restarted would seem to be down.
func (m *Monitor) reconnect(ctx context.Context, members []cluster.Member) {
	ctx, cancel := context.WithTimeout(ctx, reconnectWait)
	defer cancel()
	for _, member := range members {
		if member.ID == m.deps.Node.ID() || member.Gossip != membership.Alive {
			continue
		}
		if conn, err := m.deps.Dialer.Conn(member.GRPCAddress); err == nil && conn.GetState() == connectivity.TransientFailure {
			conn.ResetConnectBackoff()
			conn.WaitForStateChange(ctx, connectivity.TransientFailure)
		}
	}
}

// factsOf asks a member for its facts. It returns nil if the member does not answer, or if its version is too old to send facts.
func (m *Monitor) factsOf(ctx context.Context, member cluster.Member) *adminv1.NodeFacts {
	if member.ID == m.deps.Node.ID() {
		return m.facts()
	}
	conn, err := m.deps.Dialer.Conn(member.GRPCAddress)
	if err != nil {
		return nil
	}
	f, _ := adminv1.NewMonitorClient(conn).GetFacts(ctx, &adminv1.GetFactsRequest{})
	if f.GetName() != member.Name {
		return nil
	}
	return f
}

// absence describes a member that does not answer.
type absence struct {
	since   time.Time
	planned bool      // whether the stop was planned. It is kept here because gossip forgets it when the member restarts, before the member answers
	heard   time.Time // since when gossip reports the member as alive; zero if gossip does not report it as alive
}

// trackAbsences records which members do not answer, and whether their stop was planned. before is the state of gossip when the gathering
// began, because a member may have stopped or come back since then.
func (m *Monitor) trackAbsences(o *adminv1.Overview, before []membership.Peer, now time.Time) {
	gossip, away := m.deps.Peers(), map[string]*absence{}
	var blocked []string
	for _, n := range o.GetStatus().GetNodes() {
		if n.GetState() != "unreachable" {
			continue
		}
		a := m.absences[n.GetName()]
		if a == nil {
			a = &absence{since: now}
		}
		away[n.GetName()] = a
		a.planned = a.planned || slices.ContainsFunc(slices.Concat(before, gossip), func(p membership.Peer) bool { return p.ID == n.GetId() && p.Stopping })
		if a.planned && now.Sub(a.since) < restartGrace {
			o.Stopping = append(o.Stopping, n.GetName())
		}
		switch heard := slices.ContainsFunc(gossip, func(p membership.Peer) bool { return p.ID == n.GetId() && p.State == membership.Alive }); {
		case !heard:
			a.heard = time.Time{}
		case a.heard.IsZero():
			a.heard = now
		case now.Sub(a.heard) >= blockedPortDelay:
			blocked = append(blocked, n.GetName())
		}
	}
	m.absences = away
	m.own.setUnreachable(blocked)
}
