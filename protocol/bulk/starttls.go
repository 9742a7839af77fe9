package bulk

import (
	"crypto/tls"
	"errors"
	"io"
	"log/slog"
	"net"
	"time"

	"github.com/leasehold/leasehold/internal/certificate"
	"github.com/leasehold/leasehold/protocol/querylog"
	"github.com/leasehold/leasehold/protocol/starttls"
)

// Why a connection ended because of TLS, beside the reasons of conn.
const (
	endInsecure  reason = "insecure"  // its first message had to be STARTTLS, and was not
	endStartTLS  reason = "starttls"  // STARTTLS was not the first message, came twice, or had data after it
	endHandshake reason = "handshake" // TLS was not set up in time
	endTruncated reason = "truncated" // the TCP connection ended without close_notify
	endRevoked   reason = "revoked"   // the requestor's certificate was revoked
	endTLS       reason = "tls"       // the requestor sent data that is not TLS
)

// layer is what a connection reads and writes through: its socket, or TLS over it. Deadlines are always those of the socket.
type layer struct {
	in     io.Reader
	out    io.Writer      // may write only a part; after a deadline it continues there
	tls    *starttls.Conn // nil in clear
	spoken bool           // whether a message has come; the receiver's
	until  time.Time      // when TLS must be set up; zero without this limit; guarded by conn.mu
}

// secure reports whether the requestor's connection uses TLS, so that its requestor has shown a certificate.
func (c *conn) secure() bool { return c.layer.tls != nil }

// closeWrite tells the requestor over TCP that nothing more will come; with TLS it sends close_notify.
func (c *conn) closeWrite() error {
	if !c.secure() {
		half, ok := c.socket.(halfCloser)
		if !ok {
			return errors.ErrUnsupported
		}
		return half.CloseWrite()
	}
	if err := c.socket.SetWriteDeadline(time.Now().Add(lingerTimeout)); err != nil {
		return err
	}
	return c.layer.tls.CloseWrite()
}

// gate applies the rules of TLS to a message before anything else looks at it (RFC 7653 9.1). framed is false when its options are
// malformed. It returns handled when the message needs no further processing. STARTTLS must be the first message. A requestor with an
// unknown address may send nothing else first, and neither may any requestor where TLS is required.
func (c *conn) gate(m message, framed bool) (handled bool, err error) {
	mode := c.server.config().TLS.Mode
	if mode == starttls.Off {
		return false, nil // STARTTLS is refused like any message, at any time
	}
	first := !c.layer.spoken
	c.layer.spoken = true
	asks := framed && m.kind == kindStartTLS
	switch {
	case asks && first:
		return true, c.startTLS(m)
	case asks:
		c.end(endStartTLS, "STARTTLS must be the first message")
		return true, errStop
	case first && (mode == starttls.Required || c.entry == nil):
		if mode == starttls.Optional && framed && m.isQuery() { // an unknown requestor gets the reason; where TLS is required nothing is sent without it
			if err := c.bar(m); !errors.Is(err, errStop) {
				return true, err
			}
		}
		if mode == starttls.Required && framed && m.isQuery() {
			c.server.config().Queries.Add(c.from(), &querylog.Outcome{Query: c.server.family.describe(m), End: querylog.Handshake,
				Reason: "it asked without TLS, and tls.mode is required", Last: time.Now()})
		}
		c.end(endInsecure, "the first message must be STARTTLS")
		return true, errStop
	}
	return false, nil
}

// startTLS answers STARTTLS with a REPLY without status, and does the handshake. Its error is always errStop.
//
// Data that came without TLS must never be treated as if it had come inside TLS. So data directly after STARTTLS ends the connection,
// whether it is in the inbox or still in the kernel when the REPLY goes to the sender. What comes later is read only by the handshake.
func (c *conn) startTLS(m message) error {
	creds := c.server.config().TLS.Credentials
	if c.inbox.partial() || starttls.Pending(c.socket) {
		creds.Count(starttls.HandshakeInjected)
		c.log.Debug("bulk leasequery connection refused", "error", starttls.ErrInjected)
		c.end(endStartTLS, "data came after STARTTLS, before TLS was set up")
		return errStop
	}
	c.mu.Lock()
	if until := time.Now().Add(c.server.config().TLS.HandshakeTimeout); c.layer.until.IsZero() || until.Before(c.layer.until) {
		c.layer.until = until
	}
	c.mu.Unlock()
	now := time.Now()
	q := &query{id: m.id, arrived: now, begun: now, answer: &reply{message: c.server.accepted(nil, m.ipv6())}}
	if _, ok := c.enter(q); !ok {
		return errStop
	}
	c.begun = append(c.begun, q)
	c.handToSender(true) // more will come, so a retiring server does not close after this answer
	if err := c.awaitSent(); err != nil {
		return err
	}
	return c.handshake()
}

// awaitSent waits until the kernel has all answers of the TCP connection. It returns errStop when the connection is about to
// end.
func (c *conn) awaitSent() error {
	for {
		c.mu.Lock()
		stop, sent := c.ending != "" || c.draining, len(c.queries) == 0
		c.mu.Unlock()
		switch {
		case stop:
			return errStop
		case sent:
			return nil
		}
		select {
		case <-c.room:
		case <-c.ctx.Done():
			return errStop
		}
	}
}

// handshake does the TLS handshake, as the server, on a requestor's connection, or ends the connection.
func (c *conn) handshake() error {
	c.mu.Lock()
	c.armRead(time.Now())
	c.armWrite(c.layer.until)
	c.mu.Unlock()
	var who identity
	c.rules = c.server.rules.Load()
	t, err := c.rules.config.TLS.Credentials.Handshake(c.socket, func(names []string) error {
		var known bool
		if who, known = c.rules.identify(c.peer.Addr(), names); !known {
			return starttls.ErrStranger
		}
		return nil
	})
	if err != nil {
		level := slog.LevelDebug // any host could fill the log
		if errors.Is(err, starttls.ErrStranger) || errors.Is(err, certificate.ErrRevoked) {
			level = slog.LevelInfo
		}
		c.log.Log(c.ctx, level, "TLS handshake failed; closing the connection", "names", who.names, "error", err)
		from := c.from()
		if bad, ok := errors.AsType[*tls.CertificateVerificationError](err); ok && len(bad.UnverifiedCertificates) > 0 {
			for _, name := range certificate.Names(bad.UnverifiedCertificates[0]) { // it proves nothing, but tells an operator which relay this may be
				if _, known := c.rules.policy.LookupNames([]string{name}); known && from.Stranger {
					from.Names = []string{name}
				}
			}
		}
		c.server.recordConnection(from, querylog.Handshake, err.Error())
		c.end(endHandshake, "the TLS handshake failed")
		return errStop
	}
	if why := c.server.admission.identify(c, who); why != "" {
		c.server.metrics.refused.WithLabelValues(why).Inc()
		c.log.Debug("bulk leasequery connection refused", "names", who.names, "reason", why)
		c.server.recordTurnedAway(c.peer.Addr(), who.names, why)
		c.layer.tls = t // it gets close_notify
		c.end(endHandshake, "the server has no free connection for this requestor")
		return errStop
	}
	c.log = c.log.With("names", who.names)
	state := t.State()
	if chain := state.PeerCertificates; len(chain) > 0 {
		c.validity = [2]int64{chain[0].NotBefore.Unix(), certificate.FirstEnd(chain).Unix()}
	}
	c.log.Debug("TLS handshake complete", "version", tls.VersionName(state.Version), "suite", tls.CipherSuiteName(state.CipherSuite), "stanza", who.entry.Name)
	c.maxQueries = orDefault(c.entry.MaxQueriesPerConnection, c.rules.config.MaxQueriesPerConnection)
	now := time.Now()
	c.mu.Lock()
	c.layer = layer{in: t, out: t, tls: t, spoken: true}
	c.idleSince, c.quietSince, c.fresh = now, now, true
	c.armRead(now)
	c.mu.Unlock()
	log := c.log
	c.rules.config.TLS.Credentials.OnRevoked(c.ctx, t, func(why error) {
		log.Warn("ending a connection", "error", why)
		c.end(endRevoked, "the certificate of this requestor is revoked")
	})
	return nil
}

// halfCloser is a connection that can close its sending side alone.
type halfCloser interface{ CloseWrite() error }

var _ halfCloser = (*net.TCPConn)(nil)
