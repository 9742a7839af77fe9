package cluster

import (
	"context"
	"errors"
	"fmt"

	"github.com/leasehold/leasehold/fsm"
)

// ErrTooOld means that a node cannot read the format level that the cluster uses or needs. The node must be upgraded.
var ErrTooOld = errors.New("version too old for the cluster")

// reportedLevel returns the highest format level that another node can read. A version without format levels reports 0, and reads the first.
func reportedLevel(level uint32) uint32 { return max(level, fsm.FirstLevel) }

// canRead returns an error if a node cannot read the format level in which the cluster writes its log. A node that asks to join itself says
// which levels it reads. If an operator adds it, the request does not say that, so the node is asked.
func (n *Node) canRead(ctx context.Context, r JoinRequest) error {
	active := n.sm.Level()
	if r.MaxLevel == 0 && active > fsm.FirstLevel {
		ctx, cancel := context.WithTimeout(ctx, indexTimeout)
		defer cancel()
		d, err := n.describe(ctx, Member{ID: r.ID, GRPCAddress: r.GRPCAddress})
		if err != nil { // not wrapped: the operator must not get the gRPC status of that call
			return fmt.Errorf("%w: cannot ask node %s (%s) at %s which format levels it reads; check that it runs and that this is its address: %v", ErrInvalid, r.Name, r.ID, r.GRPCAddress, err)
		}
		r.MaxLevel = d.MaxLevel
	}
	if reads := reportedLevel(r.MaxLevel); reads < active {
		return fmt.Errorf("%w: node %s (%s) reads format levels up to %d, the cluster is at level %d: run the same version as the other nodes",
			ErrTooOld, r.Name, r.ID, reads, active)
	}
	return nil
}

// raiseLevel activates the highest format level that every member can read, as soon as all can. Until then nothing is written in the new
// format, so members with the previous version keep working, and upgraded members can be downgraded.
func (n *Node) raiseLevel(ctx context.Context) {
	last := ""
	for n.sm.Level() < n.sm.MaxLevel() {
		if err := n.raiseOnce(ctx); err != nil && ctx.Err() == nil && err.Error() != last { // each reason is logged once
			last = err.Error()
			n.log.Info("cannot raise the format level yet; retrying", "level", n.sm.Level(), "this_node_reads", n.sm.MaxLevel(), "error", err)
		}
		if !pause(ctx, n.cfg.AdmitInterval) {
			return
		}
	}
}

// raiseOnce asks the members for their levels twice: first without the admission lock, then with it. So members that do not answer do not
// block nodes that want to join.
func (n *Node) raiseOnce(ctx context.Context) error {
	if _, err := n.readByAll(ctx); err != nil {
		return err
	}
	defer n.beginAdmission()()
	level, err := n.readByAll(ctx)
	if err != nil {
		return err
	}
	if _, err := n.proposeAndWait(ctx, fsm.AppendLevel(nil, level)); err != nil {
		return err
	}
	n.log.Info("format level raised; older versions can no longer join", "level", level)
	return nil
}

// readByAll asks every member, and returns the highest level that all can read. It fails unless that level is above the active one.
func (n *Node) readByAll(ctx context.Context) (uint32, error) {
	level, active := n.sm.MaxLevel(), n.sm.Level()
	members := n.Members()
	silent := map[string]string{}
	for _, m := range members {
		silent[m.ID] = m.Name
	}
	lowest := ""
	for d := range n.describeAll(ctx, members) {
		delete(silent, d.Member.ID)
		if reads := reportedLevel(d.MaxLevel); reads < level {
			level, lowest = reads, d.Member.Name
		}
	}
	for id, name := range silent {
		return 0, fmt.Errorf("member %s (%s) does not answer", name, id)
	}
	if level <= active || len(members) == 0 {
		return 0, fmt.Errorf("member %q reads format levels only up to %d", lowest, level)
	}
	return level, nil
}
