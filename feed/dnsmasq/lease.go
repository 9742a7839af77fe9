package dnsmasq

import (
	"fmt"
	"net/netip"
	"strconv"

	"github.com/leasehold/leasehold/feed/internal/hostname"
	"github.com/leasehold/leasehold/feed/internal/lease4"
	"github.com/leasehold/leasehold/fsm/binding"
	ingestv1 "github.com/leasehold/leasehold/proto/ingest/v1"
)

// lease is what is known of one address.
type lease struct {
	address     netip.Addr
	kind        binding.Kind
	duid        string // the raw octets of the DUID; for IPv4, the client key from binding.AppendDUID4
	iaid        uint32
	name        string     // empty: none
	expires     int64      // seconds since 1970; 0: never
	transaction int64      // time of the last transaction in seconds since 1970; may be an estimate
	valid       uint32     // seconds
	guessed     bool       // whether the real time is unknown, so that transaction holds the latest possible time
	relay       netip.Addr // link-address of the relay; invalid when not known

	clientID, info, vendor       string // IPv4 only: the values of options 61, 82 and 60
	infoFromFile, vendorFromFile bool   // whether info or vendor is from the lease file; the script's value, which may be truncated, is then ignored
}

// copyScriptData copies from o the data that only dnsmasq's script reports.
func (l *lease) copyScriptData(o *lease) {
	l.relay = o.relay
	if !l.infoFromFile {
		l.info = o.info
	}
	if !l.vendorFromFile {
		l.vendor = o.vendor
	}
}

// sameClient reports whether two leases belong to the same identity association (IA) of one client.
func (l *lease) sameClient(o *lease) bool {
	return l.kind == o.kind && l.iaid == o.iaid && l.duid == o.duid
}

// activeAt reports whether the lease has not expired at the time now, in seconds since 1970.
func (l *lease) activeAt(now int64) bool { return l.expires == 0 || l.expires > now }

// setGrantTime sets the time of the last transaction, and derives the lifetime from it and the expiry.
func (l *lease) setGrantTime(at int64) {
	if l.expires == 0 {
		l.transaction, l.valid = at, binding.Infinity
		return
	}
	l.valid = uint32(min(max(l.expires-at, 1), int64(binding.Infinity)-1))
	l.transaction = l.expires - int64(l.valid)
}

// upsert returns the change that sends the lease to the cluster. now is in milliseconds since 1970.
func (l *lease) upsert(now int64) *ingestv1.Change {
	if l.address.Is4() {
		return new(lease4.Upsert).Fill(l.lease4(), l.valid, l.transaction, now)
	}
	a := l.address.As16()
	m := &ingestv1.Lease{Kind: ingestv1.Kind(l.kind), Address: a[:], PrefixLength: 128, Duid: []byte(l.duid), Iaid: l.iaid,
		Preferred: l.valid, Valid: l.valid, AgeMs: now - l.transaction*1000, Stamp: uint32(l.transaction), Options: hostname.Option(l.name)}
	if l.relay.IsValid() {
		link := l.relay.As16()
		m.Relays = []*ingestv1.RelayLevel{{LinkAddress: link[:]}}
	}
	return &ingestv1.Change{Change: &ingestv1.Change_Upsert{Upsert: m}}
}

// end returns the change that reports the release of the lease at the time at. Both times are in milliseconds since 1970.
func (l *lease) end(now, at int64) *ingestv1.Change {
	if l.address.Is4() {
		return lease4.End(l.lease4(), ingestv1.Reason_REASON_RELEASED, max(now-at, 0))
	}
	a := l.address.As16()
	e := &ingestv1.End{Kind: ingestv1.Kind(l.kind), Address: a[:], PrefixLength: 128, Duid: []byte(l.duid), Iaid: l.iaid,
		Reason: ingestv1.Reason_REASON_RELEASED, AgeMs: max(now-at, 0)}
	return &ingestv1.Change{Change: &ingestv1.Change_End{End: e}}
}

// minExpiry is the smallest plausible expiry. A smaller number is the length of a lease, which dnsmasq writes if it was built without a clock.
const minExpiry = 1_000_000_000

// parseExpiry parses the expiry of a lease: seconds since 1970, or 0 for never.
func parseExpiry(text string) (int64, error) {
	n, err := strconv.ParseUint(text, 10, 48)
	switch {
	case err != nil:
		return 0, fmt.Errorf("expiry: %w: %.40q", ErrNumber, text)
	case n > 0 && n < minExpiry:
		return 0, fmt.Errorf("expiry %d: %w", n, ErrLength)
	}
	return int64(n), nil
}

// parseIAID parses an IAID of dnsmasq's lease file. The prefix T marks an IA_TA.
func parseIAID(text string) (iaid uint32, kind binding.Kind, err error) {
	if len(text) > 0 && text[0] == 'T' {
		text, kind = text[1:], binding.TA
	}
	n, err := strconv.ParseUint(text, 10, 32)
	if err != nil {
		return 0, kind, fmt.Errorf("iaid: %w: %.40q", ErrNumber, text)
	}
	return uint32(n), kind, nil
}

// parseAddress parses an IPv6 address. It returns an error for an address that cannot be leased.
func parseAddress(text string) (netip.Addr, error) {
	a, err := netip.ParseAddr(text)
	if err != nil || !a.Is6() || a.Is4In6() || a.Zone() != "" || a.IsUnspecified() || a.IsMulticast() || a.IsLinkLocalUnicast() || a.IsLoopback() {
		return netip.Addr{}, fmt.Errorf("%w: %.60q", ErrAddress, text)
	}
	return a, nil
}

// parseDUID reads a client's DUID as dnsmasq writes it.
func parseDUID(text string) (string, error) {
	octets, err := binding.ParseHex(text)
	if err != nil || len(octets) == 0 || len(octets) > binding.MaxDUID {
		return "", fmt.Errorf("%w of 1 to %d octets in hex: %.60q", ErrDUID, binding.MaxDUID, text)
	}
	return string(octets), nil
}
