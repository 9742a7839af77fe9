package policy

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"sync"
	"time"

	"github.com/leasehold/leasehold/cluster"
	"github.com/leasehold/leasehold/cmd/leasehold/internal/config"
	"github.com/leasehold/leasehold/cmd/leasehold/internal/policydoc"
	"github.com/leasehold/leasehold/fsm"
)

// Store returns the cluster's policy on a node, and decodes the newest version once. Any number of goroutines may use it.
type Store struct {
	first config.Policy // applies until the cluster has a policy

	mu     sync.Mutex
	newest config.Policy
}

// NewStore reads the file of cluster.first_policy, if that key is set. A missing file is an error only if founds is true, which means that
// the node may be about to found a cluster.
func NewStore(firstPolicy string, founds bool) (*Store, error) {
	if firstPolicy == "" {
		return &Store{}, nil
	}
	first, _, err := config.LoadFirstPolicy(firstPolicy)
	if err != nil && (founds || !errors.Is(err, fs.ErrNotExist)) {
		return nil, fmt.Errorf("cluster.first_policy: %w", err)
	}
	first.Version = 0
	return &Store{first: first}, nil
}

// Of returns the policy in a document. Its lists are shared, and must not be changed.
func (s *Store) Of(d fsm.Document) (config.Policy, error) {
	if d.Version == 0 {
		return s.first, nil
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.newest.Version != d.Version {
		p, err := policydoc.Decode(d)
		if err != nil || d.Version < s.newest.Version {
			return p, err
		}
		s.newest = p
	}
	return s.newest, nil
}

// storeFirstInterval is how often a node checks whether it can store the file cluster.first_policy as the cluster's policy.
const storeFirstInterval = 250 * time.Millisecond

// StoreFirst makes the first policy version 1 when this node leads a cluster that has none. It returns when the cluster has one, or ctx ends.
func (s *Store) StoreFirst(ctx context.Context, node *cluster.Node, log *slog.Logger) {
	if len(policydoc.Diff(config.Policy{}, s.first)) == 0 {
		return
	}
	tick := time.NewTicker(storeFirstInterval)
	defer tick.Stop()
	for node.Document(fsm.DocumentPolicy).Version == 0 {
		if node.IsLeader() {
			_, err := node.ChangeDocument(ctx, fsm.DocumentPolicy, "cluster.first_policy of "+node.Name(), func(old fsm.Document) ([]byte, error) {
				if old.Version > 0 {
					return nil, nil
				}
				return policydoc.Encode(s.first)
			})
			if err != nil {
				log.Debug("cannot store the first policy yet; retrying", "error", err)
			}
		}
		select {
		case <-tick.C:
		case <-ctx.Done():
			return
		}
	}
}
