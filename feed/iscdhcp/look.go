package iscdhcp

import (
	"context"
	"net/netip"
	"regexp"
	"slices"
	"time"

	"github.com/leasehold/leasehold/feed"
	"github.com/leasehold/leasehold/feed/internal/problem"
	ingestv1 "github.com/leasehold/leasehold/proto/ingest/v1"
)

// Look reads the lease file to its end, and returns when its leases were sent: see feed.Looker. dhcpd writes a lease before it answers the client, so no
// client has the lease of an incomplete last record yet, unless the write has failed: see checkWritten.
func (s *Source) Look(ctx context.Context, _ *ingestv1.Look) feed.Proof { return s.looks.Ask(ctx) }

// prove returns the feed.Proof for a read of the lease file. began is when the read began, and err is the read's error.
func (f *follower) prove(ctx context.Context, began time.Time, err error) feed.Proof {
	if err != nil || !f.hasResynced || f.resyncDue {
		return feed.Proof{}
	}
	p := feed.Proof{Began: began, Partner: f.partnerState}
	if p.Partner == ingestv1.Partner_PARTNER_SHARED {
		p.ByUpdates, p.Contact = f.parser.pairs.getsUpdates(), f.findContact(began)
		p.PartnerDown = !p.ByUpdates
	} else {
		f.contact = contact{}
	}
	if f.leftOut.Any() {
		p.LeftOut = f.leftOut.Prefixes(f.dhcpdTime())
		if f.keepSinkError(f.sink.Flush(ctx)) != nil { // Now has begun a batch
			return feed.Proof{}
		}
	}
	f.source.setProblem(unsentLeases, problem.Unsent(p.LeftOut, f.refusal))
	if read := f.config.read; read != nil {
		p.LeftOut = slices.Concat(p.LeftOut, read.fixed.given6)
	}
	return p
}

// Patterns that find addresses and end times in a damaged record.
var (
	leasedAddress = regexp.MustCompile(`(?i)\b(?:lease|iaaddr|iaprefix)\s+([^\s{]+)\s*\{`)
	leaseEnd      = regexp.MustCompile(`(?im)^\s*ends\s+([^;\n]+);`)
	partOfLease   = regexp.MustCompile(`(?i)\b(?:lease|ia-[ntp][ad]|iaaddr|iaprefix|binding|hardware)\b|\x00`)
)

// leaveOut updates f.leftOut after the record r was parsed. It adds the leases of r that could not be read, and removes the addresses for which r has a
// readable lease.
func (f *follower) leaveOut(r record) {
	leases := f.parser.leases
	for i := range leases {
		if l := &leases[i]; l.v4 != nil || l.status == active { // an end in IPv6 may be of another client
			f.leftOut.Remove(l.prefix)
		}
	}
	i := slices.IndexFunc(f.parser.problems, func(e *lineError) bool { return !e.kept })
	if i < 0 || r.err != ErrLong && !partOfLease.Match(r.text) {
		return
	}
	f.refusal = &RecordError{File: f.source.config.Leases, Line: f.parser.problems[i].line, Err: f.parser.problems[i].err}
	addresses, ends := leasedAddress.FindAllSubmatch(r.text, -1), leaseEnd.FindAllSubmatch(r.text, -1)
	if len(addresses) == 0 {
		f.leftOut.Add(netip.Prefix{}, time.Time{})
	}
	for i, found := range addresses {
		p, _ := netip.ParsePrefix(string(found[1]))
		if a, err := netip.ParseAddr(string(found[1])); err == nil {
			p = netip.PrefixFrom(a, a.BitLen())
		}
		var until time.Time
		if len(ends) == len(addresses) {
			until = readEnd(ends[i][1])
		}
		if !slices.ContainsFunc(leases, func(l lease) bool { return l.prefix == p }) {
			f.leftOut.Add(p, until)
		}
	}
}

// readEnd reads the time after "ends". It returns the zero time if the lease never ends, or if the text is no time.
func readEnd(text []byte) time.Time {
	if s, ok := (&recordParser{in: tokens{text: text}}).statement(); ok && len(s.words) > 0 {
		if end, bad := parseTime(s.words); bad == nil && end != never {
			return time.Unix(end, 0)
		}
	}
	return time.Time{}
}
