package diagnose

import (
	"time"

	"github.com/leasehold/leasehold/internal/shell"
	adminv1 "github.com/leasehold/leasehold/proto/admin/v1"
)

// archiveGrace is how long an archive may be behind or send no report before this causes a finding. It leaves time for a restart of the archive.
const archiveGrace = time.Minute

func archiveRules() []Rule {
	return []Rule{{
		ID: "archive-behind", About: Cluster, Severity: Warning, Alert: 5 * time.Minute, Find: archiveBehind, HiddenBy: []string{NoQuorum},
		Means:  "An archive that has run cannot write, or is more than a minute behind or away.",
		Effect: "For this time, `leasehold history` may not be able to say who had an address.",
		Cure:   "Look at the archive's log and at its disk. On its machine:", Commands: []string{"systemctl status leasehold-archive"},
	}, {
		ID: "archive-without-proof", About: Cluster, Severity: Warning, Alert: 15 * time.Minute, Find: archiveWithoutProof, HiddenBy: []string{NoQuorum},
		Means:  "An archive runs, but a source has not been proved complete for a minute.",
		Effect: "For this time, `leasehold history` cannot say that nobody had an address of the source. It names a holder only if a server was seen to have the lease.",
		Cure:   "See Not recorded in docs/history.md, and look at the source's agents:", Commands: []string{"leasehold sources"},
	}, {
		ID: "archive-keeps-deleted", About: Cluster, Severity: Warning, Find: archiveKeepsDeleted, HiddenBy: []string{NoQuorum},
		Means:  "A program has kept a transaction open on the file of an archive, as with a query whose rows it has not all fetched.",
		Effect: "Leases that are past --keep stay in the file, and the file with the ending -wal grows.",
		Cure:   "End that program. On the archive's machine, this lists who has the file open:", Commands: []string{"fuser -v /var/lib/leasehold-archive/history.db"},
	}}
}

func archiveBehind(o *adminv1.Overview) (out []*Finding) {
	for _, a := range o.GetArchives() {
		f, name := &Finding{Subject: a.GetName(), Size: sizeNoCustomer}, "The archive "+a.GetName()
		switch away, behind := milliseconds(o.GetStatus().GetClockMs()-a.GetReportedMs()), milliseconds(a.GetReportedMs()-a.GetWrittenMs()); {
		case a.GetForgotten():
			continue
		case a.GetError() != "":
			f.Title, f.Evidence = name+" cannot write", a.GetError()
		case away > archiveGrace:
			f.Title, f.Cure = name+" has not been heard for "+Span(away), "Start it. If it is gone for good:"
			f.Commands = []string{shell.Command("leasehold archive forget %s", a.GetName())}
		case a.GetWrittenMs() == 0:
			f.Title, f.Severity = name+" does not have all leases yet", Note
		case behind > archiveGrace:
			f.Title = name + " is " + Span(behind) + " behind"
		case -behind > archiveGrace:
			f.Title, f.Cure = name+" is "+Span(-behind)+" ahead of the cluster's clock", "One of the two times is wrong. If it is the archive's, stop it, move its file away, and start it."
		default:
			continue
		}
		out = append(out, f)
	}
	return out
}

func archiveWithoutProof(o *adminv1.Overview) (out []*Finding) {
	for _, a := range o.GetArchives() {
		if a.GetUnproven() != "" && milliseconds(o.GetStatus().GetClockMs()-a.GetReportedMs()) <= archiveGrace {
			out = append(out, &Finding{Subject: a.GetName(), Size: sizeNoCustomer, Title: "The archive " + a.GetName() + " has no proof for a source", Evidence: a.GetUnproven()})
		}
	}
	return out
}

func archiveKeepsDeleted(o *adminv1.Overview) (out []*Finding) {
	for _, a := range o.GetArchives() {
		if a.GetKeepsDeleted() && milliseconds(o.GetStatus().GetClockMs()-a.GetReportedMs()) <= archiveGrace {
			out = append(out, &Finding{Subject: a.GetName(), Size: sizeNoCustomer, Title: "The archive " + a.GetName() + " cannot overwrite deleted leases"})
		}
	}
	return out
}
