package bench

import (
	"context"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"time"

	"github.com/leasehold/leasehold/protocol/requestor"
	"github.com/leasehold/leasehold/protocol/starttls"
	"github.com/leasehold/leasehold/protocol/starttls/authority"
)

// writeCertificates writes an authority, and certificates for the nodes and for the benchmark, into dir. It returns the settings with which
// the nodes accept both TLS and clear text.
func writeCertificates(dir string) (settings []string, err error) {
	if err := os.MkdirAll(dir, 0o700); err != nil {
		return nil, fmt.Errorf("make a folder for certificates: %w", err)
	}
	ca, own, err := authority.New("ladder", 24*time.Hour)
	if err != nil {
		return nil, err
	}
	files := map[string][]byte{"ca.pem": own.Certificate}
	for name, usage := range map[string]authority.Usage{"node": authority.Server, "requestor": authority.Requestor} {
		pair, err := ca.Issue(authority.Order{Usage: usage, Names: []string{name + ".example", "::1"}, Valid: 24 * time.Hour})
		if err != nil {
			return nil, err
		}
		files[name+".pem"], files[name+".key"] = pair.Certificate, pair.Key
	}
	for name, b := range files {
		if err := os.WriteFile(filepath.Join(dir, name), b, 0o600); err != nil {
			return nil, fmt.Errorf("write certificates: %w", err)
		}
	}
	at := func(name string) string { return filepath.Join(dir, name) }
	return []string{"tls.mode=optional", "tls.certificate=" + at("node.pem"), "tls.key=" + at("node.key"), "tls.requestor_ca=" + at("ca.pem")}, nil
}

// dialTLS connects to the server that is measured, and begins TLS.
func (m *benchRun) dialTLS(ctx context.Context, server string) (net.Conn, error) {
	client, err := starttls.NewClient(starttls.ClientFiles{
		Certificate: filepath.Join(m.tls, "requestor.pem"), Key: filepath.Join(m.tls, "requestor.key"), CA: filepath.Join(m.tls, "ca.pem"),
	})
	if err != nil {
		return nil, err
	}
	conn, err := dialClear(ctx, server)
	if err != nil {
		return nil, err
	}
	return requestor.StartTLS(ctx, conn, server, client)
}

// measureTLS measures bulk answers inside TLS in turns with bulk answers in clear text. Each gets half of the time.
func (m *benchRun) measureTLS() error {
	if err := m.fill(m.Bindings); err != nil {
		return err
	}
	relays, err := m.relayIDs()
	if err != nil {
		return err
	}
	var rates [2]samples // index 0 is clear text, 1 is TLS
	for range 2 {
		for i, dial := range []dialer{dialClear, m.dialTLS} {
			s, err := streamRelays(m.ctx, dial, m.cluster.Nodes[0].LeasequeryTCP, relays, streamTime/4)
			if err != nil {
				return err
			}
			rates[i] = append(rates[i], float64(s.messages)/s.took.Seconds())
		}
	}
	r := row("tls", "bulk answer inside TLS 1.3, one connection, messages", rates[1].mean(), "messages/s", rates[0].mean(), "the same answer in clear, in turns")
	r.Noise = rates[1].noise(rates[0])
	m.note(r)
	return nil
}
