package diagnose

import (
	"fmt"
	"slices"
	"strings"

	"github.com/leasehold/leasehold/fsm/binding"
	adminv1 "github.com/leasehold/leasehold/proto/admin/v1"
)

// Rehearse returns a step that says whether the relay would get all of its leases if it asked now. The answer is yes only if the step's state is Passed.
func Rehearse(report *adminv1.RelayReport, r *adminv1.Relay, findings []*Finding) Step {
	step := Step{ID: "rehearsal", Title: "A query would now get all of its leases", State: Passed, Evidence: describeRehearsals(r)}
	cause, isHindered := stepFailedByFinding(r, findings, NoQuorum, NodeDown, SourceUnfed, SourceUnreadable, SourceInDoubt)
	for _, s := range []Step{relayDataStep(report, r, findings), allowedStep(report, r), answerStep(report, r, nil)} {
		if s.State == Failed && !s.isPast && !isHindered {
			cause, isHindered = s, true
		}
	}
	switch {
	case isHindered:
		step.State, step.Title = Failed, "A query would not get all of its leases"
		if ProblemOf(r, adminv1.RelayProblem_HIDDEN) == nil {
			step.Evidence = cause.Evidence
		}
	case len(r.GetRehearsals()) == 0, r.GetRehearsals()[0].GetLimited() && hasUnclaimedLeases(report.GetCounts()):
		step.State, step.Title = Unknown, "It is not known whether a query would get all of its leases"
	}
	return step
}

// hasUnclaimedLeases reports whether some leases have no relay-id, or the relay-id of no known relay. Such leases may belong to a relay that seems to have
// no leases.
func hasUnclaimedLeases(c *adminv1.LeaseCounts) bool {
	isUnclaimed := func(id *adminv1.RelayIDCount) bool { return id.GetRelay() == "" }
	return slices.ContainsFunc(c.GetRelayIds(), isUnclaimed) || c.GetWithoutRelayData()+c.GetWithoutRelayId() > 0
}

func describeRehearsals(r *adminv1.Relay) string {
	var lines []string
	for _, x := range r.GetRehearsals() {
		line := fmt.Sprintf("%s would get %d of %s by %s", x.GetFrom(), x.GetLeases()-x.GetMissing(), LeasesOfFamily(x.GetLeases(), x.GetIpv4()), x.GetType())
		switch {
		case x.GetLeases() == 0:
			line = "no lease is known to be its own"
		case x.GetMissing() > 0:
			line += ": " + WhyMissing(x)
		}
		lines = append(lines, line)
	}
	return strings.Join(lines, "\n")
}

// LeasesOfFamily formats a number of leases: "3 IPv6 leases".
func LeasesOfFamily(n uint64, ipv4 bool) string {
	if ipv4 {
		return binding.FormatCount(n, "IPv4 lease", "IPv4 leases")
	}
	return binding.FormatCount(n, "IPv6 lease", "IPv6 leases")
}

// WhyMissing returns a text that explains why the rehearsed (simulated) query would not get all of the relay's leases.
func WhyMissing(x *adminv1.Rehearsal) string {
	links := formatNames(x.GetLinks(), len(x.GetLinks()))
	switch {
	case x.GetRefusal() != "" && x.GetEntry() != "":
		return fmt.Sprintf("with the stanza %s it is refused: %s", x.GetEntry(), x.GetRefusal())
	case x.GetRefusal() != "":
		return "it is refused: " + x.GetRefusal()
	case x.GetHidden() > 0:
		return fmt.Sprintf("the stanza %s hides leases on %s", x.GetEntry(), links)
	}
	return "leases on " + links + " lack its relay-id"
}

// rehearsalOf returns the relay's rehearsal that has caused the problem p, or nil. The problem must be nil or of the kind HIDDEN.
func rehearsalOf(r *adminv1.Relay, p *adminv1.RelayProblem) *adminv1.Rehearsal {
	for _, x := range r.GetRehearsals() {
		if p != nil && x.GetIpv4() == p.GetQuery().GetIpv4() {
			return x
		}
	}
	return nil
}

func cureOfRehearsal(x *adminv1.Rehearsal, edit []string) (string, []string) {
	switch {
	case x.GetRefusal() != "" && x.GetIpv4():
		return "Correct what is named above, or take the relay's IPv4 addresses out of the policy if it does not ask from them:", edit
	case x.GetRefusal() != "":
		return "Add " + x.GetType() + " to query_types in the stanza " + x.GetEntry() + ", or give the relay a stanza of its own:", edit
	case x.GetHidden() > 0:
		return "Add these links to restricted in the stanza " + x.GetEntry() + ", or give the relay a stanza of its own. If it has asked since, make it ask again:", edit
	}
	return "Make the relay put its relay-id into every client's messages, and the DHCP server store it. Each lease gets it when its client renews. " +
		"If the policy has a wrong relay-id, correct that:", edit
}
