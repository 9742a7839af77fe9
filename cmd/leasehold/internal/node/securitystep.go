package node

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"sync"
	"time"

	"github.com/leasehold/leasehold/cluster"
	"github.com/leasehold/leasehold/cluster/mtls"
	"github.com/leasehold/leasehold/cluster/rpc"
	"github.com/leasehold/leasehold/cmd/leasehold/internal/config"
)

// reload reads the certificates of the cluster again. It also reopens the audit log, because its file may have been moved away.
func (s *security) reload(log *slog.Logger) {
	if s.credentials != nil {
		if err := s.credentials.Reload(); err != nil {
			log.Error("SIGHUP: cannot load the TLS files of the cluster; using the previous ones", "error", err)
		}
	}
	if err := s.audit.Reopen(); err != nil {
		log.Error("SIGHUP: cannot open the audit log again", "error", err)
	}
}

// reloadSecurity applies the new TLS mode, roles and gossip keys, or refuses all of them. TLS can be switched on or off only when the node
// starts. If the new configuration does that, the node keeps its present mode and its present gossip keys until the next start. The keys must
// wait too: with new keys in the old mode, this node and the others would discard each other's gossip.
func (n *Process) reloadSecurity(ctx context.Context, now, next *config.Config) error {
	credentials, from := n.security.credentials, now.Cluster.TLS.Mode
	if next.Cluster.TLS.Mode != from && (credentials == nil || !next.Cluster.TLS.Mode.TakesTLS()) {
		n.log.Warn("SIGHUP: cluster.tls.mode changed; switching TLS on or off, and gossip.keys with it, takes effect at the next start")
		next.Cluster.TLS, next.Gossip.Keys = now.Cluster.TLS, now.Gossip.Keys
	}
	to := next.Cluster.TLS.Mode
	if err := n.checkTLSModeChange(ctx, from, to); err != nil {
		return err
	}
	if err := n.setEncryption(next); err != nil {
		return err
	}
	if credentials != nil {
		credentials.Reconfigure(to, next.Grants())
	}
	return nil
}

// memberTimeout is how long a member may take to report its TLS mode.
const memberTimeout = 2 * time.Second

// errNodesNotReady says that other nodes cannot yet work with the new cluster.tls.mode of this node.
var errNodesNotReady = errors.New("not all nodes are ready for this step; put the former mode back into the file, because a restart would use the new one unchecked")

// checkTLSModeChange returns an error if any member cannot work with this node's new TLS mode. A cluster changes to TLS in the steps accept,
// prefer and required. All nodes must take each step before any node takes the next, because a node that is two steps ahead would be cut off.
// A step back is always allowed.
func (n *Process) checkTLSModeChange(ctx context.Context, from, to mtls.Mode) error {
	if to == from || from == mtls.Required || to != mtls.Prefer && to != mtls.Required {
		return nil
	}
	// Use a new pool that requires TLS, because the node's existing connections may be in clear text.
	pool := rpc.NewPool(n.security.credentials.Strict(), n.security.guard.DialOptions()...)
	peers, members := rpc.NewPeers(pool), n.node.Members()
	errs := make([]error, len(members))
	var asking sync.WaitGroup
	for i, m := range members {
		if m.ID != n.node.ID() {
			asking.Go(func() { errs[i] = checkMemberTLSMode(ctx, peers, m, to) })
		}
	}
	asking.Wait()
	err := errors.Join(errs...)
	if err != nil {
		err = fmt.Errorf("cluster.tls.mode %s: %w: %w", to, errNodesNotReady, err)
	}
	return errors.Join(err, pool.Close())
}

// checkMemberTLSMode returns an error if the member m cannot work with a node that uses the given TLS mode.
func checkMemberTLSMode(ctx context.Context, peers *rpc.Peers, m cluster.Member, to mtls.Mode) error {
	ctx, cancel := context.WithTimeout(ctx, memberTimeout)
	defer cancel()
	d, err := peers.Describe(ctx, m.GRPCAddress, false)
	switch {
	case err != nil:
		return fmt.Errorf("%s: it does not answer with TLS; is its cluster.tls.mode accept, and does it have the same authorities? %w", m.Name, err)
	case to == mtls.Required && d.TLSMode == mtls.Accept:
		return fmt.Errorf("%s: it still connects in clear text; first set its cluster.tls.mode to prefer", m.Name)
	}
	return nil
}
