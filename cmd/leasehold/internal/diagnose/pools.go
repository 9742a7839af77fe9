package diagnose

import (
	"fmt"

	adminv1 "github.com/leasehold/leasehold/proto/admin/v1"
)

// The kinds of pool, as in PoolCount.Kind.
const (
	IPv4Addresses = "ipv4-addresses"
	IPv6Addresses = "ipv6-addresses"
	Prefixes      = "prefixes"
)

// fullPoolRatio is the fraction of a link's pools that must be leased to cause a warning.
const fullPoolRatio = 0.9

// cureDeclined is the cure if isFullOfDeclined.
const cureDeclined = "Find the client that declines addresses, or the host that claims them all: Kea logs each as DHCP6_DECLINE_LEASE or DHCP4_DECLINE_LEASE. " +
	"Kea frees them after decline-probation-period (a day by default), or at once with lease6-del or lease4-del, at each server of a pair."

// isFullOfDeclined reports whether pools have a finding only because of their declined addresses.
func isFullOfDeclined(p *adminv1.PoolCount) bool {
	return p.GetDeclined() > 0 && p.GetUsed() >= fullPoolRatio && float64(p.GetLeases()) < fullPoolRatio*p.GetSize()
}

// PoolSeverity returns the severity of the finding for pools with this use, from 0 to 1. It is empty if they have room.
func PoolSeverity(used float64) string {
	switch {
	case used >= 1:
		return Critical
	case used >= fullPoolRatio:
		return Warning
	}
	return ""
}

// PoolKind returns what the pools hold, such as "IPv4 addresses".
func PoolKind(p *adminv1.PoolCount) string {
	switch p.GetKind() {
	case IPv4Addresses:
		return "IPv4 addresses"
	case IPv6Addresses:
		return "IPv6 addresses"
	}
	return "prefixes"
}

// PoolUse returns the use of pools in words, such as "81 of 90 IPv4 addresses". It leaves out a size that is unknown or too long to read.
func PoolUse(p *adminv1.PoolCount) string {
	if p.GetDeclined() > 0 {
		return fmt.Sprintf("%s, and %d declined", leasedOfPool(p), p.GetDeclined())
	}
	return leasedOfPool(p)
}

func leasedOfPool(p *adminv1.PoolCount) string {
	if p.GetSize() == 0 || p.GetSize() >= 1e9 {
		return fmt.Sprintf("%d of the %s", p.GetLeases(), PoolKind(p))
	}
	return fmt.Sprintf("%d of %.0f %s", p.GetLeases(), p.GetSize(), PoolKind(p))
}

// poolFull returns one finding for each link whose pools are full or nearly full. The title names the fullest kind of pool on that link.
func poolFull(o *adminv1.Overview) (out []*Finding) {
	byLink := map[string]*Finding{}
	for _, p := range o.GetRelays().GetCounts().GetLinkPools() {
		severity := PoolSeverity(p.GetUsed())
		if severity == "" {
			continue
		}
		link, evidence, verb := p.GetPrefix(), leasedOfPool(p)+" are leased", "leased"
		if p.GetDeclined() > 0 {
			evidence, verb = fmt.Sprintf("%s and %d declined", evidence, p.GetDeclined()), "used"
		}
		evidence += ", in " + formatNames(p.GetPools(), len(p.GetPools()))
		if f := byLink[link]; f != nil {
			f.Evidence += "; " + evidence
			continue
		}
		f := &Finding{Subject: link, Severity: severity, Evidence: evidence}
		if isFullOfDeclined(p) {
			f.Cure, f.Commands = cureDeclined, []string{"leasehold links"}
		}
		if byLink[link] = f; p.GetName() != "" {
			link = p.GetName() + " (" + link + ")"
		}
		if severity == Critical {
			f.Title, f.Effect = fmt.Sprintf("The link %s has no %s left", link, PoolKind(p)), "The DHCP server turns new customers away."
			f.Size = fmt.Sprintf("It affects every new customer on this link, but not the %s with a lease.", formatThousands(p.GetLeases()))
		} else {
			f.Title = fmt.Sprintf("The link %s has %s %d %% of its %s", link, verb, int(100*p.GetUsed()), PoolKind(p))
			f.Size = fmt.Sprintf("No customer is affected yet: there is room for %.0f more.", p.GetSize()-float64(p.GetLeases()+p.GetDeclined()))
		}
		out = append(out, f)
	}
	return out
}
