package feed

import (
	"errors"
	"fmt"
	"net/netip"
	"sync/atomic"

	"google.golang.org/genproto/googleapis/rpc/errdetails"
	"google.golang.org/grpc/status"

	ingestv1 "github.com/leasehold/leasehold/proto/ingest/v1"
)

// ErrOtherFamily is wrapped when a source sends leases or links of the wrong address family. Either the source has sent the other family
// before, or the cluster stores the other family under the source's name. The current resync is then not completed, so that no lease is
// removed.
var ErrOtherFamily = errors.New("a source is either IPv6 or IPv4")

// errNewHandshake ends a session when the source turns out to be IPv4 after the handshake. The next session's handshake tells the node that the source is IPv4.
var errNewHandshake = errors.New("the source is IPv4")

// sourceFamily is the address family of an agent's source. The first resync or change that has a family sets it permanently.
type sourceFamily struct{ value atomic.Int32 }

func (f *sourceFamily) get() ingestv1.Family { return ingestv1.Family(f.value.Load()) }
func (f *sourceFamily) ipv4() bool           { return f.get() == ingestv1.Family_FAMILY_IPV4 }

// claim sets the source's family, if none is set yet. It ignores FAMILY_UNSPECIFIED. If the source already has the other family, claim returns an error
// that wraps ErrOtherFamily.
func (f *sourceFamily) claim(family ingestv1.Family) error {
	switch had := f.get(); {
	case family == had || family == ingestv1.Family_FAMILY_UNSPECIFIED:
	case had == ingestv1.Family_FAMILY_UNSPECIFIED:
		f.value.Store(int32(family))
	default:
		return fmt.Errorf("%w: this one was %s, and now has %s. No lease is removed. Put the right file back, or start an agent with another source name",
			ErrOtherFamily, familyName(had), familyName(family))
	}
	return nil
}

func familyName(f ingestv1.Family) string {
	if f == ingestv1.Family_FAMILY_IPV4 {
		return "IPv4"
	}
	return "IPv6"
}

// FamilyOf returns the address family of a change. A change that removes a link has no family.
func FamilyOf(c *ingestv1.Change) ingestv1.Family {
	switch c := c.GetChange().(type) {
	case *ingestv1.Change_Upsert, *ingestv1.Change_End:
		return ingestv1.Family_FAMILY_IPV6
	case *ingestv1.Change_Upsert4, *ingestv1.Change_End4:
		return ingestv1.Family_FAMILY_IPV4
	case *ingestv1.Change_DefineLink:
		for _, text := range c.DefineLink.GetPrefixes() {
			if p, err := netip.ParsePrefix(text); err == nil {
				return FamilyOfAddress(p.Addr())
			}
		}
	}
	return ingestv1.Family_FAMILY_UNSPECIFIED
}

// FamilyOfAddress returns the family of an address. The zero address has none.
func FamilyOfAddress(a netip.Addr) ingestv1.Family {
	switch {
	case a.Is4():
		return ingestv1.Family_FAMILY_IPV4
	case a.Is6():
		return ingestv1.Family_FAMILY_IPV6
	}
	return ingestv1.Family_FAMILY_UNSPECIFIED
}

// refusedFor reports whether a node has ended a session with this reason in its ErrorInfo.
func refusedFor(err error, reason string) bool {
	for _, detail := range status.Convert(err).Details() {
		if info, ok := detail.(*errdetails.ErrorInfo); ok && info.GetReason() == reason {
			return true
		}
	}
	return false
}
