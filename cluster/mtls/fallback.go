package mtls

import (
	"crypto/tls"
	"errors"
	"io"
	"net"
	"sync"
	"syscall"
	"time"
)

// While a cluster changes to TLS, a node may meet others that take only the other way: the released version takes clear text alone, and
// one that is a step ahead TLS alone. A peer that has refused one way is dialled the other way for so long.
const (
	otherWay = 30 * time.Second
	maxWays  = 256 // addresses that are remembered
)

// ways remembers which way addresses are dialled that have refused the other one. The zero value is ready for use.
type ways struct {
	mu    sync.Mutex
	known map[string]way
}

type way struct {
	tls   bool
	until time.Time
}

// useTLS reports whether addr is dialled with TLS.
func (w *ways) useTLS(mode Mode, addr string) bool {
	switch mode {
	case Required:
		return true
	case Accept, Prefer:
		w.mu.Lock()
		defer w.mu.Unlock()
		if k := w.known[addr]; time.Now().Before(k.until) {
			return k.tls
		}
		return mode == Prefer
	}
	return false
}

// refused notes which way addr has refused.
func (w *ways) refused(addr string, byTLS bool) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.known == nil || len(w.known) >= maxWays {
		w.known = map[string]way{}
	}
	w.known[addr] = way{tls: !byTLS, until: time.Now().Add(otherWay)}
}

// refusal reports whether an error means that a peer does not take this way of connecting, rather than that it is slow, or gone.
func refusal(err error) bool {
	_, noTLS := errors.AsType[tls.RecordHeaderError](err)
	_, badCertificate := errors.AsType[*tls.CertificateVerificationError](err)
	op, alert := errors.AsType[*net.OpError](err)
	return noTLS || badCertificate || alert && op.Op == "remote error" || errors.Is(err, errPeer) ||
		errors.Is(err, io.EOF) || errors.Is(err, io.ErrUnexpectedEOF) || errors.Is(err, syscall.ECONNRESET) || errors.Is(err, syscall.EPIPE)
}

// errPeer marks that a peer's certificate does not pass.
var errPeer = errors.New("the node's certificate does not pass")
