package mtls

import (
	"slices"
	"time"

	"github.com/leasehold/leasehold/internal/certificate"
)

// warnOfEnd logs that the own certificate, or an authority above it, ends soon.
func (c *Credentials) warnOfEnd(now time.Time) {
	m := c.store.Current()
	chain := slices.Concat(m.Chain, m.CA)
	if chains, err := verifyOwn(m); err == nil {
		chain = chains[0]
	}
	urgent, stage := c.warnings.Due(chain, now)
	what, todo := "certificate", "get a new one from its authority; the changed file is read without a restart"
	switch {
	case !urgent.Equal(chain[0]):
		what, todo = "authority", "add a new one to the file of authorities of every node, agent and operator, and only then renew the certificates (docs/security.md)"
	case certificate.MadeByLeasehold(urgent):
		todo = "make a new one with `leasehold tls`; the changed file is read without a restart"
	}
	log := c.log.With("what", what, "not_after", urgent.NotAfter)
	switch stage {
	case certificate.WithinMonth:
		log.Warn("a TLS certificate of the cluster ends within 30 days; " + todo)
	case certificate.WithinWeek:
		log.Error("a TLS certificate of the cluster ends within 7 days; " + todo)
	case certificate.Ended:
		log.Error("a TLS certificate of the cluster has expired: feeders and operators are refused, and nodes whose certificates are valid refuse this one; " + todo)
	}
}
