package kea

import (
	"cmp"
	"crypto/tls"
	"fmt"
	"log/slog"
	"sync"

	"github.com/leasehold/leasehold/feed/kea/internal/control"
	"github.com/leasehold/leasehold/feed/kea/internal/scan"
	"github.com/leasehold/leasehold/internal/keyfile"
)

// PushFiles has the paths of the PEM files for a TLS listener. The listener receives the lease updates of Kea's HA hook.
type PushFiles struct {
	Certificate string // the listener's certificate, with its intermediate certificates
	Key         string // the private key of Certificate
	ClientCA    string // the CAs that may issue Kea's client certificate; empty: Kea needs no client certificate
}

// TLS returns the TLS configuration of the listener for Kea's lease updates. The files are read again for each connection, so renewed
// certificates are used without a restart. While the files are invalid, for example during a write, the last valid contents are used. The error
// wraps scan.ErrConfig and names the file.
func (f PushFiles) TLS(log *slog.Logger) (*tls.Config, error) {
	log = cmp.Or(log, slog.New(slog.DiscardHandler))
	last, err := f.read()
	if err != nil {
		return nil, fmt.Errorf("%w: TLS for pushes: %w", scan.ErrConfig, err)
	}
	var mu sync.Mutex
	complained := false
	return &tls.Config{MinVersion: tls.VersionTLS12, GetConfigForClient: func(*tls.ClientHelloInfo) (*tls.Config, error) {
		mu.Lock()
		defer mu.Unlock()
		fresh, err := f.read()
		if err == nil {
			last, complained = fresh, false
		} else if !complained {
			complained = true
			log.Error("cannot load TLS files for pushes; using the previous ones", "error", err)
		}
		return last, nil
	}}, nil
}

func (f PushFiles) read() (*tls.Config, error) {
	pair, _, err := keyfile.ReadKeyPair(f.Certificate, f.Key)
	if err != nil {
		return nil, err
	}
	c := &tls.Config{MinVersion: tls.VersionTLS12, Certificates: []tls.Certificate{pair}}
	if f.ClientCA == "" {
		return c, nil
	}
	c.ClientAuth = tls.RequireAndVerifyClientCert
	c.ClientCAs, err = control.ReadAuthorities(f.ClientCA)
	return c, err
}
