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
	fallbackTime = 30 * time.Second
	maxFallbacks = 256 // addresses that are remembered
)

// fallbacks remembers the addresses that have refused TLS or clear text, and are dialled with the other. The zero value is ready for use.
type fallbacks struct {
	mu    sync.Mutex
	known map[string]fallback
}

type fallback struct {
	tls   bool
	until time.Time
}

// useTLS reports whether addr is dialled with TLS.
func (f *fallbacks) useTLS(mode Mode, addr string) bool {
	switch mode {
	case Required:
		return true
	case Accept, Prefer:
		f.mu.Lock()
		defer f.mu.Unlock()
		if k := f.known[addr]; time.Now().Before(k.until) {
			return k.tls
		}
		return mode == Prefer
	}
	return false
}

// refused notes which way addr has refused.
func (f *fallbacks) refused(addr string, byTLS bool) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.known == nil || len(f.known) >= maxFallbacks {
		f.known = map[string]fallback{}
	}
	f.known[addr] = fallback{tls: !byTLS, until: time.Now().Add(fallbackTime)}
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
