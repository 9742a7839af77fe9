package relays

import (
	"cmp"
	"context"
	"encoding/hex"
	"errors"
	"io/fs"
	"net/netip"
	"os"
	"path/filepath"
	"slices"
	"time"

	"github.com/leasehold/leasehold/cmd/leasehold/internal/diagnose"
	"github.com/leasehold/leasehold/cmd/leasehold/internal/node/renewals"
	"github.com/leasehold/leasehold/fsm/binding"
	"github.com/leasehold/leasehold/fsm/link"
	"github.com/leasehold/leasehold/fsm/store"
	"github.com/leasehold/leasehold/internal/atomicfile"
	"github.com/leasehold/leasehold/internal/chore"
	"github.com/leasehold/leasehold/internal/proof"
	adminv1 "github.com/leasehold/leasehold/proto/admin/v1"
)

const (
	renewalsFile = "renewals.jsonl" // in the node's data folder
	saveInterval = 10 * time.Minute // it is also saved when the node stops, and when the number of stalls changes
)

// renewalCount shows the leases of one census to a tracker of renewals.
type renewalCount struct {
	pacer
	view     *store.View
	tracker  *renewals.Tracker // if nil, renewals are not counted
	clients  uint64
	complete map[string]binding.Time       // by source
	lacks    map[string]bool               // by source: see LacksServer
	direct   map[[2]uint32]*renewals.Group // by link and source: the clients without relay data
}

func newRenewalCount(view *store.View, tracker *renewals.Tracker) *renewalCount {
	r := &renewalCount{step: time.Now(), view: view, tracker: tracker, complete: map[string]binding.Time{}, lacks: map[string]bool{},
		direct: map[[2]uint32]*renewals.Group{}}
	for _, s := range view.Sources() {
		r.hurries = r.hurries || s.Resyncing // a resync changes every lease, and the view keeps the old ones in memory meanwhile
		if status, _ := view.Proofs(s.Name); len(status.Agents) > 0 {
			r.complete[s.Name] = max(status.Complete, status.Seen)
			r.lacks[s.Name] = slices.ContainsFunc(status.Agents, func(a proof.Agent) bool {
				away := len(status.Agents) > 1 && !a.Polls && a.Complete < r.complete[s.Name].Add(-store.VouchFor)
				return away || a.Maintenance != 0 || a.Partner == proof.Apart || a.Partner == proof.Down
			})
		}
	}
	return r
}

// CompleteUntil implements renewals.Sources.
func (r *renewalCount) CompleteUntil(source string) binding.Time { return r.complete[source] }

// LacksServer implements renewals.Sources.
func (r *renewalCount) LacksServer(source string) bool { return r.lacks[source] }

// Defines implements renewals.Sources.
func (r *renewalCount) Defines(p renewals.Place) bool {
	_, defined := findDefinedLink(r.view.Links(), p.Link)
	return defined
}

func findDefinedLink(links *link.Links, first netip.Prefix) (binding.LinkID, bool) {
	for id := range links.Containing(first.Addr()) {
		if links.Prefixes(id)[0] == first {
			return id, true
		}
	}
	return 0, false
}

func (r *renewalCount) groupAt(id binding.LinkID, source uint16, p renewals.Place) *renewals.Group {
	prefixes := r.view.Links().Prefixes(id)
	if len(prefixes) == 0 || r.tracker == nil {
		return nil
	}
	p.Link, p.Source = prefixes[0], r.view.SourceName(source)
	return r.tracker.GroupAt(p, r)
}

func (r *renewalCount) groupWithoutRelay(id binding.LinkID, source uint16) *renewals.Group {
	key := [2]uint32{uint32(id), uint32(source)}
	g, known := r.direct[key]
	if !known {
		g = r.groupAt(id, source, renewals.Place{})
		r.direct[key] = g
	}
	return g
}

// groupBehindRelay returns the group of a lease with relay data. Of several relay-ids, the one nearest to the server counts.
func (r *renewalCount) groupBehindRelay(id binding.LinkID, e *binding.Entry, relayID []byte) *renewals.Group {
	for relayID = range e.Chain.RelayIDs {
		break
	}
	p := renewals.Place{RelayID: hex.EncodeToString(relayID)}
	if sender := e.Chain.Sender(); !sender.IsUnspecified() {
		p.Sender = sender
	}
	return r.groupAt(id, e.Source, p)
}

// nameRelayOf returns the name of the relay through which the clients at a place come, or "". It needs no lease, so that it works after
// the last has ended.
func (j *joinedRelays) nameRelayOf(p renewals.Place) string {
	id, _ := hex.DecodeString(p.RelayID) // groupBehindRelay has encoded it
	if name := j.owners[string(id)]; name != "" {
		return name
	}
	if entry, ok := j.roster.byAddress.Lookup(p.Sender); ok && !entry.IsGroup() {
		return entry.Name
	}
	if name := j.relaysByLink()[p.Link]; name != "" {
		return name
	}
	if c := j.census.ofFamily(p.Link.Addr().Is4()); c != nil { // its other links may show which relay has this relay-id
		for _, i := range firstN(c.byRelayID[string(id)], maxListed) {
			if name := j.relaysByLink()[cmp.Or(c.table.Prefixes(c.paths[i].link)...)]; name != "" {
				return name
			}
		}
	}
	if len(id) == 0 && p.Sender.IsValid() {
		return p.Sender.String()
	}
	return binding.FormatDUID(id)
}

// relaysByLink returns, by its first prefix, the only relay of each link that has its leases, asks for them, or has an address in it.
func (j *joinedRelays) relaysByLink() map[netip.Prefix]string {
	if j.byLink != nil || j.census == nil {
		return j.byLink
	}
	j.byLink = map[netip.Prefix]string{}
	add := func(id binding.LinkID, name string) {
		for _, first := range firstN(j.census.table.Prefixes(id), 1) {
			if other, known := j.byLink[first]; known && other != name {
				name = ""
			}
			j.byLink[first] = name
		}
	}
	for _, x := range j.seen {
		if !x.Stranger && diagnose.AskedItself(x.Queries) {
			for _, id := range x.links {
				add(id, x.Name)
			}
		}
	}
	for i := range j.roster.relays {
		if r := &j.roster.relays[i]; !r.IsGroup() {
			for _, p := range r.Prefixes() {
				for id := range j.census.table.Containing(p.Addr()) {
					add(id, r.Name)
				}
			}
		}
	}
	return j.byLink
}

// reportRenewals returns the renewals' part of a report.
func (j *joinedRelays) reportRenewals(tracker *renewals.Tracker) *adminv1.RenewalReport {
	if j.census == nil {
		return nil
	}
	report := tracker.Report(j.nameRelayOf)
	for _, s := range report.GetStalls() {
		if first, err := netip.ParsePrefix(s.GetSubject()); err == nil && s.GetAbout() == diagnose.Link {
			if id, ok := findDefinedLink(j.census.table, first); ok {
				s.Name = j.census.table.Name(id)
			}
		}
	}
	return report
}

// report returns what is known about all relays together, with the renewals.
func (s *Service) report(j *joinedRelays) *adminv1.RelayReport {
	out := j.report()
	out.Renewals = j.reportRenewals(&s.counter.renewals)
	if n := int64(len(out.GetRenewals().GetStalls())); s.stalls.Swap(n) != n {
		select {
		case s.saveWanted <- struct{}{}:
		default:
		}
	}
	return out
}

// addRenewals adds the history of its renewals to a relay. That has the links which it shares with other relays, too.
func (s *Service) addRenewals(j *joinedRelays, x *adminv1.Relay) {
	x.Renewals = s.counter.renewals.History(func(p renewals.Place) bool {
		name := j.nameRelayOf(p)
		return name == x.GetName() ||
			name == "" && slices.ContainsFunc(x.GetLinks(), func(l *adminv1.LinkCount) bool { return l.GetPrefix() == p.Link.String() })
	})
}

func (s *Service) loadRenewals() {
	f, err := os.Open(filepath.Join(s.config.DataDir, renewalsFile))
	if err == nil {
		err = cmp.Or(s.counter.renewals.Load(f), f.Close())
	}
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		s.config.Log.Warn("cannot read when clients usually renew; learning it again", "file", renewalsFile, "error", err)
	}
}

// keepRenewals saves what the node has learned about renewals from time to time, and when ctx ends.
func (s *Service) keepRenewals(ctx context.Context) {
	tick := time.NewTicker(saveInterval)
	defer tick.Stop()
	for ctx.Err() == nil {
		select {
		case <-tick.C:
		case <-s.saveWanted:
		case <-ctx.Done():
		}
		if s.config.Node.DiskStalled() != nil || s.counter.renewals.IsEmpty() {
			continue
		}
		err := atomicfile.StreamSynced(filepath.Join(s.config.DataDir, renewalsFile), 0o600, s.counter.renewals.Save)
		if chore.Note(s.config.Log, "save when clients usually renew", err) {
			s.config.Log.Warn("cannot save when clients usually renew; after a restart this node learns it again", "error", err)
		}
	}
}
