package survey

import (
	"context"
	"errors"
	"fmt"
	"iter"
	"log/slog"
	"sync"
	"time"

	"github.com/leasehold/leasehold/cluster/internal/contract"
	"github.com/leasehold/leasehold/cluster/internal/replica"
)

// Timeout limits one round of questions to other nodes.
const Timeout = 2 * time.Second

// Survey asks other nodes by gRPC. Its methods may be called from any goroutine.
type Survey struct {
	replica *replica.Replica
	peers   contract.Peers
	own     func(context.Context) (contract.Description, error)
	log     *slog.Logger
}

// New returns a Survey. own describes this node, which is asked without a call. peers may be nil in a cluster of one node.
func New(rep *replica.Replica, peers contract.Peers, own func(context.Context) (contract.Description, error), log *slog.Logger) *Survey {
	return &Survey{replica: rep, peers: peers, own: own, log: log}
}

// Address returns the gRPC address of the member with the id.
func (sv *Survey) Address(id string) (string, error) {
	if id == sv.replica.ID() {
		return sv.replica.Place().GRPC, nil
	}
	if s, ok := sv.replica.Server(id); ok && sv.peers != nil {
		return contract.PlaceOf(s.Address).GRPC, nil
	}
	return "", fmt.Errorf("%w: %s", contract.ErrNoMember, id)
}

func errOtherNode(addr, got, want string) error {
	return fmt.Errorf("the node at %s is %s, not %s", addr, got, want)
}

// Described is a member and the status that it has reported.
type Described struct {
	Member contract.Member
	contract.Description
}

// DescribeAll asks all members in parallel for their status. It skips those that do not answer, or answer with another node id.
func (sv *Survey) DescribeAll(ctx context.Context, members []contract.Member) iter.Seq[Described] {
	return func(yield func(Described) bool) {
		var asking sync.WaitGroup
		defer asking.Wait()
		ctx, cancel := context.WithTimeout(ctx, Timeout)
		defer cancel()
		answers := make(chan Described, len(members))
		for _, m := range members {
			asking.Go(func() {
				d, err := sv.Describe(ctx, m)
				if err != nil {
					sv.log.Debug("member does not answer", "id", m.ID, "name", m.Name, "error", err)
				}
				answers <- Described{Member: m, Description: d}
			})
		}
		for range members {
			if d := <-answers; d.NodeID != "" && !yield(d) {
				return
			}
		}
	}
}

// Describe asks one member for its status.
func (sv *Survey) Describe(ctx context.Context, m contract.Member) (contract.Description, error) {
	if m.ID == sv.replica.ID() {
		return sv.own(ctx)
	}
	if m.GRPCAddress == "" || sv.peers == nil {
		return contract.Description{}, errors.New("its gRPC address is unknown")
	}
	d, err := sv.peers.Describe(ctx, m.GRPCAddress, false)
	if err == nil && d.NodeID != m.ID {
		return contract.Description{}, errOtherNode(m.GRPCAddress, d.NodeID, m.ID)
	}
	return d, err
}
