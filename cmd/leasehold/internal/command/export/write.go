package export

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"net/netip"
	"slices"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/leasehold/leasehold/cmd/leasehold/internal/clientinfo"
	"github.com/leasehold/leasehold/feed/kea"
	"github.com/leasehold/leasehold/fsm/binding"
	"github.com/leasehold/leasehold/internal/typed"
	adminv1 "github.com/leasehold/leasehold/proto/admin/v1"
)

// export holds the options of one run of `leasehold export`.
type export struct {
	file       *kea.LeaseFile
	sources    []string // the sources to export; if empty, all sources are exported
	consistent bool
}

func (e *export) wants(source string) bool {
	return len(e.sources) == 0 || slices.Contains(e.sources, source)
}

// write fetches the leases from one node, and writes them to w as a lease file.
func (e *export) write(ctx context.Context, node adminv1.AdminClient, w io.Writer) (*summary, error) {
	found := &summary{hasTwoClients: map[string]bool{}}
	if err := e.checkSources(ctx, node, found); err != nil {
		return nil, err
	}
	if err := e.findConflicts(ctx, node, found); err != nil {
		return nil, err
	}
	request := &adminv1.ListBindingsRequest{Consistent: e.consistent, RelayChains: true, ForServer: true, IpVersion: 6}
	if e.file.IPv4 {
		request.IpVersion = 4
	}
	stream, err := node.ListBindings(ctx, request)
	if err != nil {
		return nil, err
	}
	lines, now := e.file.AppendHeader(nil), int64(0)
	for {
		r, err := stream.Recv()
		now = cmp.Or(now, r.GetNowMs())
		switch {
		case err != nil && !errors.Is(err, io.EOF):
			return nil, err
		case now == 0:
			return nil, status.Error(codes.Unavailable, "this node is too old for an export: upgrade it")
		case err != nil:
			return found, nil
		}
		for _, b := range r.GetBindings() {
			if lines, err = e.appendLine(lines, b, now, found); err != nil {
				return nil, err
			}
		}
		if _, err := w.Write(lines); err != nil {
			return nil, fmt.Errorf("write a temporary file (TMPDIR names its folder): %w", err)
		}
		found.octets, lines = found.octets+int64(len(lines)), lines[:0]
	}
}

// checkSources returns an error if a source that the operator has named does not exist in the file's address family. Without this check, the file would
// silently lack leases. checkSources also records in the summary which of the exported sources are incomplete.
func (e *export) checkSources(ctx context.Context, node adminv1.AdminClient, found *summary) error {
	r, err := node.Sources(ctx, &adminv1.SourcesRequest{})
	if err != nil {
		return err
	}
	var names []string
	for _, s := range r.GetSources() {
		if s.GetIpv4() != e.file.IPv4 {
			continue
		}
		if names = append(names, s.GetName()); e.wants(s.GetName()) && s.GetIncomplete() != "" {
			found.incomplete = append(found.incomplete, s)
		}
	}
	for _, name := range e.sources {
		if !slices.Contains(names, name) {
			return fmt.Errorf("no source of the configuration's family is called %q; there are %q", name, names)
		}
	}
	return nil
}

func (e *export) appendLine(dst []byte, b *adminv1.Binding, nowMS int64, found *summary) ([]byte, error) {
	l, err := leaseOf(b, nowMS)
	if err != nil {
		return dst, err
	}
	name := cmp.Or(b.GetPrefix(), b.GetAddress())
	if !e.wants(b.GetSource()) && !found.hasTwoClients[name] {
		if e.file.Has(l.Prefix) {
			found.ofOthers.add(name)
		}
		return dst, nil
	}
	dst, isRenamed, err := e.file.AppendLine(dst, &l)
	switch {
	case errors.Is(err, kea.ErrNoSubnet):
		found.outside.add(name)
		found.noteLink(b)
	case errors.Is(err, kea.ErrShortID):
		found.unusable.add(name)
	case err != nil:
		return dst, err
	default:
		if found.written++; isRenamed {
			found.renamed.add(name)
		}
		if found.hasTwoClients[name] {
			found.shared.add(name)
		}
		if l.Kind == binding.PD && e.file.HasOtherLength(l.Prefix) {
			found.otherLength.add(name)
		}
		if b.GetOverdue() {
			found.overdue++
		}
	}
	return dst, nil
}

// sameClock is a tolerance in seconds. If the DHCP server's own timestamp of a lease is this close to the cluster's transaction time, the export writes
// the server's timestamp. The cluster can then recognize the lease by that timestamp.
const sameClock = 5

func leaseOf(b *adminv1.Binding, nowMS int64) (l kea.Lease, err error) {
	l = kea.Lease{Preferred: b.GetPreferred(), Valid: b.GetValid(), Transaction: b.GetLastTransactionMs() / 1000,
		DUID: b.GetDuid(), IAID: b.GetIaid(), Chain: b.GetRelayChain(), Options: b.GetOptions()}
	if l.Prefix, err = typed.AddressOrPrefix(cmp.Or(b.GetPrefix(), b.GetAddress())); err != nil {
		return l, fmt.Errorf("read a lease of the node: %w", err)
	}
	if b.GetPrefix() != "" {
		l.Kind = binding.PD
		l.Link, _ = netip.ParseAddr(b.GetLink()) // a lease may have no link address; l.Link is then invalid
	} else if b.GetTemporary() {
		l.Kind = binding.TA
	}
	if stamp := int64(b.GetStamp()); b.GetOverdue() {
		l.Transaction = nowMS / 1000
	} else if max(stamp-l.Transaction, l.Transaction-stamp) <= sameClock {
		l.Transaction = stamp
	}
	mac, _ := clientinfo.Identify(l.DUID, l.Chain, l.Options)
	copy(l.MAC[:], mac)
	four := b.GetIpv4()
	l.IPv4 = binding.Lease4{HardwareAddress: four.GetHardwareAddress(), ClientID: four.GetClientId(), HostName: four.GetHostName(), RelayAgentInfo: four.GetRelayAgentInfo()}
	return l, nil
}

// findConflicts finds the addresses that are leased to two clients, where at least one of the two leases is from a source that is exported. The export
// includes the winning lease of such an address, even if that lease is from another source.
func (e *export) findConflicts(ctx context.Context, node adminv1.AdminClient, found *summary) error {
	r, err := node.ListConflicts(ctx, &adminv1.ListConflictsRequest{Consistent: e.consistent})
	for _, c := range r.GetConflicts() {
		isWanted := e.wants(c.GetWon().GetSource()) || e.wants(c.GetLost().GetSource())
		if c.GetKind() == binding.ClientKind.String() && isWanted {
			found.hasTwoClients[cmp.Or(c.GetPrefix(), c.GetAddress())] = true
		}
	}
	return err
}
