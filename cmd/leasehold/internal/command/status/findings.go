package status

import (
	"context"
	"errors"
	"io"
	"slices"
	"time"

	"github.com/leasehold/leasehold/cmd/leasehold/internal/cli"
	"github.com/leasehold/leasehold/cmd/leasehold/internal/diagnose"
	"github.com/leasehold/leasehold/cmd/leasehold/internal/nodeclient"
	"github.com/leasehold/leasehold/cmd/leasehold/internal/terminal"
	"github.com/leasehold/leasehold/internal/notready"
	adminv1 "github.com/leasehold/leasehold/proto/admin/v1"
)

// findingsTimeout is how long `leasehold status` waits for the findings after it has printed its table.
const findingsTimeout = 5 * time.Second

// printFindings asks a node for the cluster's findings, and prints the warnings, the critical findings, and a note that the nodes differ. If no
// node answers, the findings are computed from the status r.
func printFindings(ctx context.Context, w io.Writer, call *cli.AdminCall, r *adminv1.StatusResponse) {
	ctx, cancel := context.WithTimeout(ctx, findingsTimeout)
	defer cancel()
	o, err := nodeclient.GetOverview(ctx, call, 0)
	if err != nil {
		o = &adminv1.Overview{Findings: diagnose.Find(&adminv1.Overview{Status: r, TimeMs: time.Now().UnixMilli()})}
	}
	diagnose.Print(w, slices.DeleteFunc(o.GetFindings(), func(f *diagnose.Finding) bool {
		unfinished := f.GetId() == diagnose.NodesDiffer && f.GetSilenced() == "" // operators look here between two restarts
		return f.GetSeverity() == diagnose.Note && !unfinished
	}))
}

// localNodeRemoved reports whether this machine's node was removed from its cluster. The answer to Status cannot show that: it lists only members.
func localNodeRemoved(ctx context.Context) bool {
	own, err := cli.OwnNode()
	if err != nil || own.HTTP == "" {
		return false
	}
	answer, ok := errors.AsType[*cli.NotReadyError](cli.CheckReady(ctx, own.HTTP, time.Second))
	return ok && notready.Has(answer.Reasons, notready.Removed)
}

// usesTLS reports whether a node accepts TLS on the cluster's own ports.
func usesTLS(n *adminv1.NodeStatus) bool { return n.GetTlsNotAfter() != 0 }

// printNextCertificateExpiry prints, below the table, which node's certificate expires next. A finding says when it is time to renew it.
func printNextCertificateExpiry(w io.Writer, nodes []*adminv1.NodeStatus) {
	var first *adminv1.NodeStatus
	for _, n := range nodes {
		if usesTLS(n) && (first == nil || n.GetTlsNotAfter() < first.GetTlsNotAfter()) {
			first = n
		}
	}
	if first != nil {
		terminal.Fprintf(w, "\nof the nodes' TLS certificates, that of %s expires first: on %s\n", first.GetName(), time.Unix(first.GetTlsNotAfter(), 0).UTC().Format("2006-01-02 15:04 MST"))
	}
}
