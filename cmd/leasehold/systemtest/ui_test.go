package systemtest

import (
	"bufio"
	"context"
	"crypto/tls"
	"crypto/x509"
	"encoding/json"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/cookiejar"
	"net/url"
	"os"
	"os/exec"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/leasehold/leasehold/cmd/leasehold/internal/dev/clitest"
	"github.com/leasehold/leasehold/internal/test/errtest"
)

// visitor fetches the pages of one `leasehold ui`.
type visitor struct {
	t       *testing.T
	base    string
	client  *http.Client
	header  http.Header
	printed *bufio.Scanner
}

func startUI(t *testing.T, args ...string) *visitor {
	t.Helper()
	cmd := exec.CommandContext(t.Context(), clitest.Binary(t), append([]string{"ui", "--no-open"}, args...)...)
	out, err := cmd.StdoutPipe()
	errtest.Must(t, err)
	cmd.Stderr = t.Output()
	errtest.Must(t, cmd.Start())
	t.Cleanup(func() { _ = cmd.Wait() }) // it is killed
	printed := bufio.NewScanner(out)
	if !printed.Scan() {
		t.Fatal("leasehold ui printed no address")
	}
	jar, _ := cookiejar.New(nil)
	return &visitor{t, printed.Text(), &http.Client{Jar: jar, Transport: &http.Transport{DisableKeepAlives: true}}, http.Header{}, printed}
}

func (v *visitor) do(method, address string) (int, string) {
	v.t.Helper()
	r, err := http.NewRequestWithContext(clitest.Deadline(v.t, 2*time.Minute), method, address, nil)
	errtest.Must(v.t, err)
	r.Header, r.Host = v.header.Clone(), v.header.Get("Host")
	answer, err := v.client.Do(r)
	errtest.Must(v.t, err)
	defer answer.Body.Close()
	body, err := io.ReadAll(answer.Body)
	errtest.Must(v.t, err)
	return answer.StatusCode, string(body)
}

// get fetches a page until it has the status and the text.
func (v *visitor) get(path string, status int, want string) (body string) {
	v.t.Helper()
	defer func() {
		if v.t.Failed() {
			v.t.Logf("%s gave at last:\n%.3000s", path, body)
		}
	}()
	clitest.Until(v.t, clitest.Deadline(v.t, time.Minute), fmt.Sprintf("%s has status %d and %q", path, status, want), func() bool {
		var got int
		got, body = v.do(http.MethodGet, v.base+path)
		return got == status && strings.Contains(body, want)
	})
	return body
}

// refused wants a search for the one customer to end with the status, and to show no lease.
func (v *visitor) refused(why, method, base string, status int) {
	v.t.Helper()
	if got, body := v.do(method, base+"search?q=evil"); got != status || strings.Contains(body, uiLease) {
		v.t.Errorf("%s: status %d, want %d and no lease:\n%.500s", why, got, status, body)
	}
}

const uiLease = "2001:db8:7::77"

// newUICluster has one customer with hostile names, and certificates for each role. It returns the flags by which a holder asks.
func newUICluster(t *testing.T) (r *revoking, as func(holder string) []string) {
	r = &revoking{t: t, dir: t.TempDir()}
	for _, args := range []string{"cluster-ca --cluster laptop", "node node1", "operator alice", "support desk", "reader wall", "feeder kea", "ca", "server 127.0.0.1 --out page"} {
		r.issue(strings.Fields(args)...)
	}
	r.Cluster = startCluster(t, 1, "audit.file="+r.path("audit.log"),
		fmt.Sprintf("cluster.tls={mode: required, certificate: %q, key: %q, ca: %q}", r.path("node1.pem"), r.path("node1.key"), r.path("cluster-ca.pem")))
	as = func(holder string) []string {
		return []string{"--cluster", r.Nodes[0].GRPC, "--cluster-cert", r.path(holder + ".pem"), "--cluster-key", r.path(holder + ".key"), "--cluster-ca", r.path("cluster-ca.pem")}
	}
	lease := fmt.Sprintf(`{"address":%q,"duid":"0003000102005e005307","iaid":1,"valid":7200,"options":[{"code":39,"data":"00%02x%x"}],`+
		`"relays":[{"link":"2001:db8:7::1","peer":"fe80::1","options":[{"code":18,"data":"%x"},{"code":37,"data":"00007ed9%x"}]}]}`,
		uiLease, len("evil<img src=x onerror=alert(1)>"), "evil<img src=x onerror=alert(1)>", "=1+1", "line\u202e7")
	push := exec.CommandContext(clitest.Deadline(t, 2*time.Minute), clitest.Binary(t), append([]string{"feed", "push", "--source", "kea"}, as("kea")...)...)
	push.Stdin = strings.NewReader(lease + "\n")
	if out, err := push.CombinedOutput(); err != nil {
		t.Fatalf("%v: %s", err, out)
	}
	return r, as
}

func TestWhoSeesThePage(t *testing.T) {
	t.Parallel()
	r, as := newUICluster(t)
	t.Run("at a desk", func(t *testing.T) { atADesk(t, r, startUI(t, as("alice")...)) })
	t.Run("a reader", func(t *testing.T) {
		v := startUI(t, append(as("wall"), "--history", r.path("history.db"))...)
		for _, path := range []string{"search?q=evil", "search?q=evil&at=1700000000", "search?q=evil&format=csv", "search?q=evil&format=json", "client?duid=0003000102005e005307"} {
			if body := v.get(path, http.StatusForbidden, "may not show customers"); strings.Contains(body, uiLease) {
				t.Errorf("%s shows the lease", path)
			}
		}
		v.get("leases?relay=::1", http.StatusForbidden, "may not show customers")
		v.get("nodes", http.StatusOK, "node1")
		r.run("alice", r.GRPC(), "revoked the certificate", "tls", "revoke", r.path("wall.pem"))
		v.get("nodes", http.StatusServiceUnavailable, "<h1>The cluster refuses this page&#39;s certificate")
	})
	t.Run("behind a proxy", func(t *testing.T) {
		dir, err := os.MkdirTemp("", "ui") // the path of a socket must be short
		errtest.Must(t, err)
		defer os.RemoveAll(dir)
		if status, _, said := clitest.Run(t, append([]string{"ui", "--socket", dir + "/s"}, as("alice")...)...); status != 1 || !strings.Contains(said, "must not hold") {
			t.Errorf("with an operator's key: status %d, %s", status, said)
		}
		v := startUI(t, append(as("desk"), "--socket", dir+"/s", "--host", "leasehold.example", "--history", r.path("history.db"))...)
		v.base, v.client.Transport = "http://leasehold.example/", &http.Transport{DisableKeepAlives: true, DialContext: func(ctx context.Context, _, _ string) (net.Conn, error) {
			return new(net.Dialer).DialContext(ctx, "unix", dir+"/s")
		}}
		v.refused("without a person", http.MethodGet, v.base, http.StatusForbidden)
		v.header.Set("X-Forwarded-User", "carol")
		v.get("search?q=evil&format=csv", http.StatusOK, uiLease)
		if log, _ := os.ReadFile(r.path("audit.log")); !strings.Contains(string(log), `"action":"export","on":"part of a name or an identifier","role":"support","name":"desk","for":"carol"`) {
			t.Errorf("the audit log:\n%s", log)
		}
		v.header.Set("X-Forwarded-User", "erin")
		v.get("search?q=evil&at=1700000000", http.StatusServiceUnavailable, "The archive cannot be read")
		if log, _ := os.ReadFile(r.path("audit.log")); !strings.Contains(string(log), `"for":"erin"`) {
			t.Errorf("the audit log lacks a search at a time:\n%s", log)
		}
	})
	t.Run("with a token", func(t *testing.T) {
		if status, _, said := clitest.Run(t, append([]string{"ui", "--listen", "[::]:0"}, as("desk")...)...); status != 1 || !strings.Contains(said, "beyond loopback") {
			t.Errorf("beyond loopback in clear text: status %d, %s", status, said)
		}
		const token = "0123456789abcdef0123456789abcdef"
		errtest.Must(t, os.WriteFile(r.path("token"), []byte(token+"\r\n"), 0o600))
		v := startUI(t, append(as("desk"), "--tls-cert", r.path("page.pem"), "--tls-key", r.path("page.key"), "--token-file", r.path("token"))...)
		ca, err := os.ReadFile(r.path("ca.pem"))
		errtest.Must(t, err)
		roots := x509.NewCertPool()
		roots.AppendCertsFromPEM(ca)
		v.client.Transport = &http.Transport{DisableKeepAlives: true, TLSClientConfig: &tls.Config{RootCAs: roots}}
		v.refused("without the token", http.MethodGet, v.base, http.StatusUnauthorized)
		v.refused("with a wrong one", http.MethodGet, strings.Replace(v.base, "//", "//dave:"+token[1:]+"@", 1), http.StatusUnauthorized)
		v.base = strings.Replace(v.base, "//", "//dave:"+token+"@", 1)
		v.get("search?q=evil", http.StatusOK, uiLease)
	})
}

func atADesk(t *testing.T, r *revoking, v *visitor) {
	address, err := url.Parse(v.base)
	errtest.Must(t, err)
	v.refused("without the token", http.MethodGet, "http://"+address.Host+"/", http.StatusForbidden)
	v.get("search?q=evil&at=1700000000", http.StatusNotFound, "has no archive")
	for _, want := range []string{`href="../page.css"`, `href=".././links"`, `action="../search"`} {
		v.get("relays/x", http.StatusNotFound, want)
	}
	page := v.get("search?q=evil", http.StatusOK, uiLease)
	if strings.Contains(page, "<img src=x") || !strings.Contains(page, "evil&lt;img") || strings.Contains(page, "\u202e") {
		t.Errorf("the client's names are not text:\n%s", page)
	}
	if csv := v.get("search?q=evil&format=csv", http.StatusOK, ",'=1+1,"); strings.Contains(csv, "\u202e") {
		t.Errorf("a direction mark is exported:\n%s", csv)
	}
	r.run("alice", r.GRPC(), "version 1", "relays", "add", "a&b <7>", "2001:db8:7::1")
	v.get("search?q="+url.QueryEscape("a&b <7>"), http.StatusOK, "a&amp;b &lt;7&gt; has not asked lately")
	v.get("search?q="+url.QueryEscape("A&B"), http.StatusOK, "From the DHCP server to this relay")
	v.get("leases?relay="+url.QueryEscape("a&b <7>"), http.StatusOK, "a&amp;b &lt;7&gt; has 1 lease of 1 customer")
	v.get("leases?relay=nobody&format=csv", http.StatusNotFound, "No relay is called nobody")
	if csv := v.get("search?q=nobody&format=csv", http.StatusOK, "lease,"); strings.Count(csv, "\n") != 1 {
		t.Errorf("the export of no match:\n%s", csv)
	}
	v.get("findings?format=csv", http.StatusUnprocessableEntity, "has no CSV")
	v.get("search?q=2001:db8:7::1", http.StatusOK, "Relay a&amp;b")
	v.get("rule?id=no-quorum", http.StatusOK, "LeaseholdNoQuorum")
	v.get("sources?format=json", http.StatusOK, `"No source is well"`) // the page may have seen the agent that pushed
	for _, path := range []string{"", "findings", "events", "relays", "links", "sources", "nodes", "relay?name=2001:db8:7::1&", "search?q=evil&"} {
		if !strings.Contains(path, "?") {
			path += "?"
		}
		var shown struct {
			Verdict struct{ State, Headline string }
		}
		errtest.Must(t, json.Unmarshal([]byte(v.get(path+"format=json", http.StatusOK, "verdict")), &shown))
		if shown.Verdict.Headline == "" || slices.Contains([]string{"?", "relays?", "sources?"}, path) && shown.Verdict.State == "ok" { // no relay has asked, and no agent runs
			t.Errorf("%s: %+v", path, shown)
		}
	}
	v.get("relays?format=csv", http.StatusOK, "relay,state,addresses,leases,last_query,result,subscription\na&b <7>,has not asked lately,2001:db8:7::1,1,never,,\n")
	v.refused("a POST", http.MethodPost, v.base, http.StatusMethodNotAllowed)
	v.header.Set("Host", "attacker.example:"+address.Port())
	v.refused("under a foreign name", http.MethodGet, v.base, http.StatusMisdirectedRequest)
	v.header.Del("Host")

	v.client.Jar, _ = cookiejar.New(nil)
	v.refused("in a second browser", http.MethodGet, v.base, http.StatusForbidden)
	v.printed.Scan()
	_, token, _ := strings.Cut(v.printed.Text(), "?")
	v.get("search?q=evil&"+token, http.StatusOK, uiLease)
	v.client.Jar = nil
	if status, _ := v.do(http.MethodGet, v.base+"?"+token); status != http.StatusForbidden {
		t.Errorf("the second token works twice: status %d", status)
	}
}

// TestExportIsWholeOrRefused: a file has more clients than a search shows, and never lacks any.
func TestExportIsWholeOrRefused(t *testing.T) {
	t.Parallel()
	node := startCluster(t, 1).Nodes[0].GRPC
	var leases strings.Builder
	for i := range 20_001 {
		fmt.Fprintf(&leases, `{"address":"2001:db8::%x","duid":"000300010200%08[1]x","iaid":1,"valid":3600}`+"\n", 0x4000+i)
	}
	push := exec.CommandContext(clitest.Deadline(t, 2*time.Minute), clitest.Binary(t), "feed", "push", "--source", "kea", "--cluster", node)
	push.Stdin = strings.NewReader(leases.String())
	if out, err := push.CombinedOutput(); err != nil {
		t.Fatalf("%v: %s", err, out)
	}
	v := startUI(t, "--cluster", node)
	if n := strings.Count(v.get("search?q=2001:db8::4000/114&format=csv", http.StatusOK, "lease,"), "\n2001:"); n != 0x4000 {
		t.Errorf("%d of %d leases are exported", n, 0x4000)
	}
	v.get("search?q=2001:db8::/64&format=csv", http.StatusUnprocessableEntity, "bindings --csv")
}
