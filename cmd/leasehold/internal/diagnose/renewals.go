package diagnose

import (
	"fmt"
	"slices"
	"time"

	"github.com/leasehold/leasehold/fsm/binding"
	"github.com/leasehold/leasehold/internal/shell"
	adminv1 "github.com/leasehold/leasehold/proto/admin/v1"
)

func renewalRules() []Rule {
	return []Rule{{
		ID: RenewalsStopped, About: Link, Severity: Warning, Find: renewalsStopped, HiddenBy: []string{NoQuorum},
		Means: "The clients of a link, a relay or a DHCP server used to renew their leases, and have stopped: a fifth of them, and at least 6, are late, or ask again and again. " +
			"It is critical when the first lease has ended, and lasts until half of them have renewed, or the link is retired.",
		Effect: "Each goes offline when its lease ends.",
		Cure:   "Find where their DHCP messages get lost, between the customers and the server. If they have left for good, remove the subnet at the DHCP server.",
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
	f := &Finding{About: s.GetAbout(), Subject: s.GetSubject(), Customers: s.GetClients()}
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
	case s.GetName() != "":
		where = "on the link " + s.GetName() + " (" + s.GetSubject() + ")"
		fallthrough
	default:
		f.Cure = "Look at the link's line, at its interface and filters on the relay, and at its subnet on the DHCP server. If its customers have left for good, remove that subnet."
	}
	since := formatTimeNear(s.GetSinceMs(), now)
	if f.Title = fmt.Sprintf("Since %s no customer %s has renewed", since, where); s.GetRenewed() > 0 {
		f.Title = fmt.Sprintf("Since %s only %s of %s customers %s have renewed", since, formatThousands(s.GetRenewed()), formatThousands(max(s.GetClients(), s.GetRenewed())), where)
	}
	if s.GetRetrying() {
		f.Title = fmt.Sprintf("Since %s the customers %s ask again and again, as if no reply reached them", since, where)
		f.Cure = "Their messages reach the DHCP server. Look at the way back: the server's route to the relay, and filters on that way and on the relay."
	}
	goes := "goes"
	if s.GetOfflineMs() <= now {
		f.Severity, goes = Critical, "went"
	}
	f.Size = fmt.Sprintf("%s are late; the first %s offline at %s.", formatThousands(s.GetLate()), goes, formatTimeNear(s.GetOfflineMs(), now))
	f.Evidence = fmt.Sprintf("they usually renew after %s, at %s", Span(milliseconds(s.GetIntervalMs())), formatNames(s.GetSources(), len(s.GetSources())))
	if s.GetAbout() != Relay && len(s.GetRelays()) > 0 {
		f.Evidence += ", through " + formatNames(s.GetRelays(), len(s.GetRelays()))
	}
	if s.GetAbout() != Link {
		f.Evidence += "; the late ones are on " + formatNames(s.GetLinks(), int(s.GetLinkCount()))
	}
	return f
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
