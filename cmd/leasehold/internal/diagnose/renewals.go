package diagnose

import (
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"time"

	"github.com/leasehold/leasehold/fsm/binding"
	"github.com/leasehold/leasehold/internal/shell"
	adminv1 "github.com/leasehold/leasehold/proto/admin/v1"
)

func renewalRules() []Rule {
	return []Rule{{
		ID: RenewalsStopped, About: Link, Severity: Warning, Find: renewalsStopped, HiddenBy: []string{NoQuorum},
		Means: "A fifth of the clients of a link, a relay or a DHCP server, and at least 6, are missing: they are usually there, and now have no timely lease anywhere. " +
			"It is critical when a tenth of them are offline, and ends when most are back, or the link is retired.",
		Effect: "Each goes offline when its lease ends.",
		Cure:   "Find where their DHCP messages get lost, or why the server gives them no lease. If all customers of a link have left for good, remove its subnet at the DHCP server.",
	}}
}

// followsFromStall reports whether a finding may be a mere effect of renewals that have stopped.
func followsFromStall(f *Finding) bool {
	return slices.Contains([]string{LeasesFalling, SourceSilent, RelayEmpty, RelayQuiet}, f.GetId())
}

func renewalsStopped(o *adminv1.Overview) (out []*Finding) {
	for _, s := range o.GetRelays().GetRenewals().GetStalls() {
		out = append(out, explainStall(s, o.GetRelays().GetRenewals().GetCountedMs()))
	}
	return out
}

func explainStall(s *adminv1.RenewalStall, now int64) *Finding {
	f := &Finding{About: s.GetAbout(), Subject: s.GetSubject(), Customers: s.GetLate()}
	where := "on the link " + s.GetSubject()
	switch {
	case s.GetAbout() == Source:
		where = "of " + s.GetSubject()
		f.Cure = "Look whether the DHCP server runs, hears its relays and answers them, and whether the agent reads the leases that it writes."
		f.Commands = []string{"leasehold sources"}
	case s.GetAbout() == Relay:
		where = "behind " + s.GetSubject()
		f.Cure = "Look whether its relay program runs, whether its messages reach the DHCP server, and whether the answers come back."
		f.Commands = []string{shell.Command("leasehold relays %s", s.GetSubject())}
		if _, err := netip.ParseAddr(s.GetSubject()); err != nil && strings.Contains(s.GetSubject(), ":") { // a relay-id, which the policy lacks
			f.Commands = []string{"leasehold relays"}
		}
	case s.GetName() != "":
		where = "on the link " + s.GetName() + " (" + s.GetSubject() + ")"
		fallthrough
	default:
		f.Cure = "Look at the link's line, at its interface and filters on the relay, and at its subnet on the DHCP server."
		if s.GetTimely() == 0 && s.GetOffline() == s.GetLate() && s.GetRenewed() == 0 && !s.GetUndefined() {
			f.Cure += " Nobody renews there now. Only if all have left for good, remove that subnet."
		}
	}
	since := formatTimeNear(s.GetSinceMs(), now)
	who := fmt.Sprintf("%s of %s customers %s", formatThousands(s.GetLate()), formatThousands(s.GetClients()), where)
	if f.Title = fmt.Sprintf("Since %s no customer %s has renewed", since, where); s.GetRenewed() > 0 {
		f.Title = fmt.Sprintf("Since %s, %s have not renewed", since, who)
	}
	switch {
	case 2*s.GetDeleted() > s.GetLate():
		f.Title = fmt.Sprintf("Since %s, %s have lost their leases", since, who)
		f.Effect = "Their leases were released or deleted, and they have got no others."
		f.Cure = "Look in the DHCP server's log whether it refuses them, and at their subnet's pools. If their relay has released the leases, look at its line to them."
	case s.GetRetrying():
		f.Title = fmt.Sprintf("Since %s, %s ask again and again, as if no reply reached them", since, who)
		f.Cure = "Their messages reach the DHCP server. Look at the way back: the server's route to the relay, and filters on that way and on the relay."
	}
	if s.GetUndefined() {
		f.Cure += " No DHCP server reports their subnet. If it was removed by mistake, put it back. If they have left for good, silence this finding; it ends after a week."
	}
	if s.GetOffline() == s.GetLate() && f.GetEffect() == "" {
		f.Effect = "They stay offline until they get a new lease."
	}
	if f.Size = describeMissing(s, now); s.GetOfflineMs() <= now {
		f.Severity = Critical
	}
	f.Evidence = "they usually renew at " + formatNames(s.GetSources(), len(s.GetSources()))
	if s.GetIntervalMs() > 0 {
		f.Evidence += " after " + Span(milliseconds(s.GetIntervalMs()))
	}
	if s.GetAbout() != Relay && len(s.GetRelays()) > 0 {
		f.Evidence += ", through " + formatNames(s.GetRelays(), len(s.GetRelays()))
	}
	if s.GetAbout() != Link {
		f.Evidence += "; the missing ones are on " + formatNames(s.GetLinks(), int(s.GetLinkCount()))
	}
	return f
}

// describeMissing says how many customers of a stall are missing, and when they go offline.
func describeMissing(s *adminv1.RenewalStall, now int64) string {
	size, when := formatThousands(s.GetLate())+" are late", "the first goes"
	switch {
	case s.GetOffline() == s.GetLate():
		size = formatThousands(s.GetLate()) + " are offline"
	case s.GetOffline() > 0:
		size, when = size+", "+formatThousands(s.GetOffline())+" of them offline", "the next goes"
	}
	if s.GetOfflineMs() <= now {
		when = "the first went"
	}
	return fmt.Sprintf("%s; %s offline at %s.", size, when, formatTimeNear(s.GetOfflineMs(), now))
}

// raiseCauses gives the finding that says what is wrong with a source the weight of its lost customers. If the source is not seen, those are the
// customers whose leases have run out: nothing shows that they are online.
func raiseCauses(o *adminv1.Overview, findings []*Finding) {
	raise := func(s *adminv1.RenewalStall, size string, ids ...string) {
		for _, id := range ids {
			if i := slices.IndexFunc(findings, func(f *Finding) bool { return f.GetId() == id && f.GetSubject() == s.GetSubject() }); i >= 0 {
				findings[i].Severity, findings[i].Customers, findings[i].Size = Critical, s.GetLate(), size
				return
			}
		}
	}
	r := o.GetRelays().GetRenewals()
	for _, s := range r.GetStalls() {
		if s.GetAbout() == Source && s.GetOfflineMs() <= r.GetCountedMs() {
			raise(s, formatThousands(s.GetOffline())+" of its customers are offline.", ServerNoSocket, ServerDiskFull, PairNotServing, SourceUnreadable)
		}
	}
	for _, s := range r.GetUnseen() {
		size := fmt.Sprintf("The leases of %s of %s customers have run out. They are offline, unless the DHCP server still works.",
			formatThousands(s.GetLate()), formatThousands(s.GetClients()))
		raise(s, size, ServerNoSocket, ServerDiskFull, PairNotServing, SourceUnreadable, SourceUnfed, LeasesOverdue, SourceInDoubt)
	}
}

// formatTimeNear formats a time for people. It leaves the date out if that is the date of now.
func formatTimeNear(ms, now int64) string {
	t := time.UnixMilli(ms).UTC()
	if t.Format(time.DateOnly) == time.UnixMilli(now).UTC().Format(time.DateOnly) {
		return t.Format("15:04 MST")
	}
	return t.Format("2006-01-02 15:04 MST")
}

// stepFailedByStall returns a failed step if customers of the relay have stopped renewing, and the finding about that is not silenced.
func stepFailedByStall(report *adminv1.RelayReport, r *adminv1.Relay, findings []*Finding) (Step, bool) {
	for _, s := range report.GetRenewals().GetStalls() {
		onItsLink := len(s.GetRelays()) == 0 && slices.ContainsFunc(r.GetLinks(), func(l *adminv1.LinkCount) bool { return slices.Contains(s.GetLinks(), l.GetPrefix()) })
		silenced := slices.ContainsFunc(findings, func(f *Finding) bool {
			return f.GetId() == RenewalsStopped && f.GetSubject() == s.GetSubject() && f.GetSilenced() != ""
		})
		if !silenced && (onItsLink || slices.Contains(s.GetRelays(), r.GetName()) || s.GetAbout() == Source && slices.Contains(r.GetSources(), s.GetSubject())) {
			f := explainStall(s, report.GetRenewals().GetCountedMs())
			return Step{State: Failed, Evidence: f.GetTitle() + ". " + f.GetSize(), Short: f.GetTitle(), Finding: RenewalsStopped, Cure: f.GetCure()}, true
		}
	}
	return Step{}, false
}

// WatchedRenewals says of how many clients the renewals are checked, such as "the renewals of 80 of 95 clients".
func WatchedRenewals(r *adminv1.RenewalReport) string {
	all := binding.FormatCount(r.GetClients(), "client", "clients")
	if r.GetWatched() < r.GetClients() {
		all = fmt.Sprintf("%d of %s", r.GetWatched(), all)
	}
	return "the renewals of " + all
}
