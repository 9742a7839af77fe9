package access_test

import (
	"context"
	"crypto/tls"
	"net"
	"net/http"
	"slices"
	"strings"
	"testing"

	"github.com/leasehold/leasehold/cluster/mtls"
	"github.com/leasehold/leasehold/internal/test/errtest"
)

func TestWhoMayReadWhatOverHTTP(t *testing.T) {
	w := newWorld(t)
	addr := newNode(t, "n1", w.load(mtls.Node, "n1", mtls.Required)).serveHTTP()
	const everybody = "feeder, in clear text, node, operator, reader, support, without certificate"
	mayRead := map[string]string{
		"/livez": everybody, "/readyz": everybody, "/readyz/watch": everybody,
		"/metrics":      "operator, reader, support",
		"/debug/pprof/": "operator", "/debug/pprof/heap": "operator", "/debug/pprof/profile": "operator",
		"/": "", "/new": "", "/livez/": "", "/livez/../metrics": "", "//metrics": "", "/metrics/": "", "/debug/pprof": "", "/debug/": "",
	}
	got := map[string][]string{}
	for _, who := range []string{"in clear text", "without certificate", "node", "feeder", "operator", "reader", "support"} {
		scheme, transport := "https", &http.Transport{TLSClientConfig: &tls.Config{InsecureSkipVerify: true}}
		switch who {
		case "in clear text":
			scheme = "http"
		case "without certificate":
		default:
			c := w.load(mtls.Role(who), "x", mtls.Required)
			transport = &http.Transport{DialContext: func(ctx context.Context, _, addr string) (net.Conn, error) {
				socket, err := new(net.Dialer).DialContext(ctx, "tcp", addr)
				if err != nil {
					return nil, err
				}
				return c.Client(socket, mtls.HTTP, addr), nil
			}}
			scheme = "http" // the connection itself has TLS
		}
		client := &http.Client{Transport: transport}
		t.Cleanup(client.CloseIdleConnections)
		for path := range mayRead {
			request, err := http.NewRequestWithContext(within(t), http.MethodGet, scheme+"://"+addr+path, nil)
			errtest.Must(t, err)
			answer, err := client.Do(request)
			if err != nil {
				t.Fatalf("%s reads %s: %v", who, path, err)
			}
			answer.Body.Close()
			if answer.StatusCode == http.StatusOK {
				got[path] = append(got[path], who)
			} else if answer.StatusCode != http.StatusForbidden {
				t.Errorf("%s reads %s: %s", who, path, answer.Status)
			}
		}
	}
	for path, want := range mayRead {
		slices.Sort(got[path])
		if who := strings.Join(got[path], ", "); who != want {
			t.Errorf("%s was let through for %q, want %q", path, who, want)
		}
	}
}
