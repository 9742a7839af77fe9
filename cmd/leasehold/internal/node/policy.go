package node

import (
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"sync"
	"sync/atomic"

	"github.com/leasehold/leasehold/cmd/leasehold/internal/config"
	"github.com/leasehold/leasehold/cmd/leasehold/internal/daemon"
	"github.com/leasehold/leasehold/cmd/leasehold/internal/node/policy"
	"github.com/leasehold/leasehold/cmd/leasehold/internal/policydoc"
	"github.com/leasehold/leasehold/fsm"
	"github.com/leasehold/leasehold/protocol/leasequery"
)

// nodePolicy says who may query the node. It merges the cluster's policy with the node's file.
type nodePolicy struct {
	store  *policy.Store
	digest atomic.Pointer[string] // a hash of the field merged, by which nodes compare their policies

	mu         sync.Mutex         // held while the policy or the file changes, until the servers have the result
	cluster    config.Policy      // the newest committed version of the cluster's policy
	assumed    config.Policy      // see assumeDocuments; in force while it is newer than the field cluster
	merged     config.Policy      // the cluster's policy, merged with the node's file
	requestors *leasequery.Policy // the rules for requestors, built from the field merged
}

// inForce returns the node's current policy, and the rules for requestors that were built from it.
func (r *nodePolicy) inForce() (config.Policy, *leasequery.Policy) {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.merged, r.requestors
}

// merge merges a version of the cluster's policy with the node's file, and stores the result. It returns the rules for requestors that follow
// from the result. The caller holds mu.
func (r *nodePolicy) merge(cluster config.Policy, cfg *config.Config) (*leasequery.Policy, error) {
	newest := cluster
	if r.assumed.Version > cluster.Version {
		newest = r.assumed
	}
	merged := policydoc.Merge(newest, cfg.Policy())
	requestors, err := policydoc.Requestors(merged, cfg.Active.Sensitive)
	if err != nil {
		return nil, err
	}
	digest := policydoc.Digest(merged, cfg.Active.Sensitive)
	r.cluster, r.merged, r.requestors = cluster, merged, requestors
	r.digest.Store(&digest)
	return requestors, nil
}

// loadInitial returns the rules for requestors that apply until the node has read the cluster's policy from its Raft log.
func (r *nodePolicy) loadInitial(cfg *config.Config) (_ *leasequery.Policy, err error) {
	_, noLog := os.Stat(filepath.Join(cfg.DataDir, "snapshots")) // a node makes that folder at its first start
	if r.store, err = policy.NewStore(cfg.Cluster.FirstPolicy, noLog != nil && cfg.Cluster.BootstrapExpect > 0); err != nil {
		return nil, err
	}
	first, err := r.store.Of(fsm.Document{})
	if err != nil {
		return nil, err
	}
	return r.merge(first, cfg)
}

// enforcePolicy puts a version of the cluster's policy in force.
func (n *Process) enforcePolicy(d fsm.Document) error {
	cluster, err := n.nodePolicy.store.Of(d)
	if err != nil {
		return err
	}
	n.nodePolicy.mu.Lock()
	defer n.nodePolicy.mu.Unlock()
	if err := n.reconfigure(cluster, n.currentCfg.Load(), slog.New(slog.DiscardHandler)); err != nil {
		return fmt.Errorf("apply the cluster's policy: %w", err)
	}
	n.log.Info("the cluster's policy is in force", "version", d.Version, "author", d.Author, "relays", len(cluster.Relays), "requestors", len(cluster.Requestors))
	return nil
}

// assumeDocuments enforces the policy and the revocations in the log of a node that has started alone: see cluster.Deps.
func (n *Process) assumeDocuments(documents [fsm.DocumentKinds]fsm.Document) (err error) {
	var assumed config.Policy
	if d := documents[fsm.DocumentPolicy]; d.Version > 0 {
		if assumed, err = policydoc.Decode(d); err != nil {
			return err
		}
	}
	if err := n.security.revocations.Assume(documents[fsm.DocumentRevocations]); err != nil {
		return err
	}
	n.nodePolicy.mu.Lock()
	defer n.nodePolicy.mu.Unlock()
	n.nodePolicy.assumed = assumed
	return n.reconfigure(n.nodePolicy.cluster, n.currentCfg.Load(), slog.New(slog.DiscardHandler))
}

// enforceFile applies the requestor stanzas and the limits of the node's configuration file to the running servers.
func (n *Process) enforceFile(cfg *config.Config) error {
	n.nodePolicy.mu.Lock()
	defer n.nodePolicy.mu.Unlock()
	return n.reconfigure(n.nodePolicy.cluster, cfg, n.log)
}

// reconfigure gives the servers a new policy and configuration, also for open connections. log gets warnings about the
// configuration. The caller holds nodePolicy.mu.
func (n *Process) reconfigure(cluster config.Policy, cfg *config.Config, log *slog.Logger) error {
	requestors, err := n.nodePolicy.merge(cluster, cfg)
	if err != nil {
		return err
	}
	n.currentCfg.Store(cfg)
	n.bulk.Reconfigure(n.budget.lowerLimits(BulkConfig(*cfg, n.tls), daemon.OpenFiles(), log), requestors)
	if n.udp != nil {
		n.udp.Reconfigure(udpConfig(*cfg), requestors)
	}
	if n.bulk4 != nil {
		n.bulk4.Reconfigure(n.bulkConfigIPv4(cfg), requestors)
		n.udp4.Reconfigure(udpConfig(*cfg), requestors)
	}
	return nil
}
