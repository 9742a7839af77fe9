package status

import (
	"crypto/x509"
	"io"
	"math"
	"time"

	"github.com/leasehold/leasehold/cmd/leasehold/internal/cli"
	"github.com/leasehold/leasehold/fsm/binding"
	"github.com/leasehold/leasehold/internal/certificate"
	adminv1 "github.com/leasehold/leasehold/proto/admin/v1"
)

// usesTLS reports whether a node takes TLS on the cluster's own ports.
func usesTLS(n *adminv1.NodeStatus) bool { return n.GetTlsNotAfter() != 0 }

// printFirstEnd prints, below the table, which node's certificate expires next. Certificates of agents and operators may expire earlier:
// each has its own last day, and the nodes do not know them. Nodes report only that day, so shown, the certificate of the node that
// answered, stands for the lifetime and the authority of all; it is nil in clear text.
func printFirstEnd(w io.Writer, nodes []*adminv1.NodeStatus, shown *x509.Certificate, now time.Time) {
	var first *adminv1.NodeStatus
	for _, n := range nodes {
		if usesTLS(n) && (first == nil || n.GetTlsNotAfter() < first.GetTlsNotAfter()) {
			first = n
		}
	}
	if first == nil {
		return
	}
	end := time.Unix(first.GetTlsNotAfter(), 0).UTC()
	const day = "2006-01-02 15:04 MST"
	lifetime, todo := time.Duration(math.MaxInt64), "renew it (docs/security.md)"
	if shown != nil {
		lifetime = certificate.Lifetime(shown)
		if certificate.MadeByLeasehold(shown) {
			todo = "make a new one with `leasehold tls node` (docs/security.md)"
		}
	}
	switch left := end.Sub(now); {
	case left <= 0:
		cli.Fprintf(w, "\nthe TLS certificate of %s expired on %s: feeders and operators that connect to it are refused; %s\n", first.GetName(), end.Format(day), todo)
	case certificate.Stage(lifetime, left) != certificate.Far:
		cli.Fprintf(w, "\nof the nodes' TLS certificates, that of %s expires first: in %s, on %s; %s\n", first.GetName(), binding.FormatCount(int(left.Hours()/24), "day", "days"), end.Format(day), todo)
	default:
		cli.Fprintf(w, "\nof the nodes' TLS certificates, that of %s expires first: on %s\n", first.GetName(), end.Format(day))
	}
}
