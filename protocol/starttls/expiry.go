package starttls

import (
	"crypto/x509"
	"time"

	"github.com/leasehold/leasehold/internal/certificate"
)

// warnOfEnds logs a warning if the server's certificate, or a CA of requestors, expires soon. The nodes' certificates are often issued on
// the same day, so all nodes would stop answering over TLS at the same moment.
func (c *Credentials) warnOfEnds(now time.Time) {
	m := c.store.Current()
	urgent, stage := c.warnings.Due(m.Chain, now)
	log := c.log.With("file", c.files.Certificate, "not_after", urgent.NotAfter)
	switch stage {
	case certificate.WithinMonth:
		log.Warn("the TLS certificate ends within 30 days, and requestors refuse it then; replace the file, which is read without a restart")
	case certificate.WithinWeek:
		log.Error("the TLS certificate ends within 7 days, and requestors refuse it then; replace the file, which is read without a restart")
	case certificate.Ended:
		log.Error("the TLS certificate has expired; requestors refuse it until you replace it")
	}
	// Only a warning: the file may still have an authority that no requestor needs any more.
	urgent, stage = c.caWarnings.Due(m.CA, now)
	log = c.log.With("file", c.files.RequestorCA, "not_after", urgent.NotAfter)
	switch stage {
	case certificate.WithinMonth:
		log.Warn("an authority of requestors ends within 30 days; requestors with its certificates are refused then")
	case certificate.WithinWeek:
		log.Warn("an authority of requestors ends within 7 days; requestors with its certificates are refused then")
	case certificate.Ended:
		log.Warn("an authority of requestors has expired; requestors with its certificates are refused")
	}
}

// Chain returns the node's certificate, followed by its intermediate certificates. The caller must not modify them.
func (c *Credentials) Chain() []*x509.Certificate { return c.store.Current().Chain }
