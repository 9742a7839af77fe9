package leasequery4

import (
	"bytes"
	"context"
	"fmt"
	"net/netip"
	"time"

	"github.com/leasehold/leasehold/fsm/binding"
	"github.com/leasehold/leasehold/internal/dhcpv4"
	"github.com/leasehold/leasehold/internal/proof"
	"github.com/leasehold/leasehold/protocol/dhcpv6"
	"github.com/leasehold/leasehold/protocol/leasequery"
)

// An answer that says "there is nothing more" needs a proof: the agents must have looked at their servers after the query came.

// evidence is what the agents have answered for some queries.
type evidence struct {
	set *proof.Set   // nil if they were not asked
	at  binding.Time // cluster time before they were asked: a lease that was in force then has not ended for these queries
}

// gather asks the agents for a look. If that fails, the evidence proves nothing.
func gather(ctx context.Context, engine *leasequery.Engine, keys []proof.Key, wait time.Duration) (evidence, error) {
	e := evidence{set: new(proof.Set), at: engine.State().Now()}
	set, err := engine.State().AwaitProof(ctx, keys, wait)
	if err == nil {
		e.set = set
	}
	return e, err
}

// key returns the address or client that the agents must look for. The key's Value may point into the query, so it is valid only as long as the query.
func (q *query) key() proof.Key {
	switch q.kind {
	case dhcpv6.QueryByAddress:
		return proof.Key{Kind: proof.Address, Value: q.selection.Key.Prefix.Addr().AsSlice()}
	case leasequery.QueryByMAC:
		return proof.Key{Kind: proof.HardwareAddress, Value: binding.ReadLease4(netip.Addr{}, q.selection.Value, nil).HardwareAddress}
	case dhcpv6.QueryByClientID:
		return proof.Key{Kind: proof.ClientID, Value: q.clientID}
	}
	return proof.Key{}
}

// ownKey is like the method key, but copies the Value. Use it for a look that may continue after the query has ended.
func (q *query) ownKey() proof.Key {
	key := q.key()
	key.Value = bytes.Clone(key.Value)
	return key
}

// refusalOf returns the refusal for a doubt; the zero value if there is none.
func refusalOf(d proof.Doubt) Refusal {
	switch {
	case !d.Is:
		return Refusal{}
	case d.Source == "":
		return inDoubt(doubtUnstated)
	}
	return inDoubt(fmt.Sprintf("the cluster may have missed a lease: source %q is in doubt", d.Source))
}

// ambiguous reports whether a lease must not be given to a query, because one of them belongs to a VPN (RFC 6607) and the address may mean
// another host there. The cluster has one address space. That is enough as long as only one source has the address in a pool.
func (q *query) ambiguous(judge proof.Judge, l *binding.Lease4) bool {
	vss := binding.SubOption(l.RelayAgentInfo, uint8(dhcpv4.SubOptionVSS))
	return (q.vpn || len(vss) > 0 && !isGlobal(vss)) && judge.HasSeveralSources(l.Address)
}
