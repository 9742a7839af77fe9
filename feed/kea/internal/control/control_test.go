package control_test

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"net/netip"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/leasehold/leasehold/feed/kea/internal/control"
	"github.com/leasehold/leasehold/feed/kea/internal/keatest"
	"github.com/leasehold/leasehold/feed/kea/internal/record"
	"github.com/leasehold/leasehold/feed/kea/internal/scan"
	"github.com/leasehold/leasehold/feed/leasetest"
	"github.com/leasehold/leasehold/fsm/binding"
	"github.com/leasehold/leasehold/internal/test/errtest"
)

func TestReply(t *testing.T) {
	for name, tc := range map[string]struct {
		body   string
		status int
		want   error // nil: taken
		text   string
	}{
		"object":              {`{"result":0,"text":"yes"}`, 0, nil, ""},
		"list":                {" \r\n\t[ {\"result\":0} ]", 200, nil, ""},
		"empty page":          {`[{"result":3,"text":"0 IPv6 lease(s) found."}]`, 200, nil, ""},
		"error":               {`[{"result":1,"text":"bad argument"}]`, 200, &control.CommandError{}, "result 1: bad argument"},
		"hook missing":        {`{"result":2,"text":"'lease6-get-page' command not supported."}`, 0, control.ErrUnsupported, "libdhcp_lease_cmds.so"},
		"forbidden":           {`{"result":403,"text":"Forbidden"}`, 403, control.ErrForbidden, "restrict-commands"},
		"forbidden, bare":     {``, 403, control.ErrForbidden, "HTTP status 403"},
		"unauthorized":        {`[{"result":401,"text":"Unauthorized"}]`, 401, control.ErrUnauthorized, "password file"},
		"agent without Kea":   {`[{"result":1,"text":"forwarding socket is not configured for the server type dhcp6"}]`, 200, &control.CommandError{}, "control-sockets.dhcp6"},
		"somebody else":       {`<html>`, 404, &control.CommandError{}, "command API"},
		"broken server":       {`oops`, 500, &control.CommandError{}, "HTTP status 500"},
		"not JSON":            {`<html>`, 200, control.ErrReply, ""},
		"cut short":           {`{"result":0,"arguments":{"leases":[{"`, 0, control.ErrReply, ""},
		"no result":           {`{"text":"x"}`, 0, control.ErrReply, "no result"},
		"result of text":      {`{"result":"0"}`, 0, control.ErrReply, ""},
		"empty list":          {`[]`, 200, control.ErrReply, "a list of 0"},
		"two":                 {`[{"result":0},{"result":0}]`, 200, control.ErrReply, "a list of 2"},
		"list of lists":       {`[[{"result":0}]]`, 200, control.ErrReply, ""},
		"two objects":         {`{"result":0}{"result":0}`, 0, control.ErrReply, ""},
		"nothing":             {``, 0, control.ErrReply, ""},
		"number":              {`7`, 0, control.ErrReply, ""},
		"text of many octets": {`{"result":1,"text":"` + strings.Repeat("x", 5000) + `"}`, 0, &control.CommandError{}, strings.Repeat("x", 300)},
	} {
		t.Run(name, func(t *testing.T) {
			_, err := control.ParseReply("lease6-get-page", control.Answer{Body: []byte(tc.body), Status: tc.status})
			var command *control.CommandError
			switch {
			case tc.want == nil && err != nil:
				t.Errorf("error %v", err)
			case tc.want == nil:
			case err == nil:
				t.Error("taken")
			case errors.As(tc.want, new(*control.CommandError)) && !errors.As(err, &command):
				t.Errorf("error %v of %T", err, err)
			case !errors.As(tc.want, new(*control.CommandError)) && !errors.Is(err, tc.want):
				t.Errorf("error %v, want %v", err, tc.want)
			case !strings.Contains(err.Error(), tc.text) || len(err.Error()) > 700:
				t.Errorf("error %q does not say %q, or is long", err, tc.text)
			}
		})
	}
}

func FuzzReply(f *testing.F) {
	f.Add([]byte(`[{"result":0,"arguments":{"count":1,"leases":[`+keatest.LeaseText+`]}}]`), 200)
	f.Add([]byte(`{"result":0,"arguments":{"leases":[{"ip-address":7},[],`+keatest.LeaseText+`]}}`), 0)
	f.Add([]byte(`{"result":403,"text":"Forbidden"}`), 403)
	f.Fuzz(func(t *testing.T, body []byte, status int) {
		r, err := control.ParseReply("lease6-get-page", control.Answer{Body: body, Status: status})
		if err != nil {
			if !errors.Is(err, control.ErrReply) && !errors.As(err, new(*control.CommandError)) {
				t.Fatalf("error %v of %T", err, err)
			}
			return
		}
		var p control.Page
		if err := p.Read(r.Arguments, "a page"); err != nil {
			if !errors.Is(err, control.ErrReply) {
				t.Fatalf("error %v", err)
			}
			return
		}
		if len(p.Rows)+len(p.Bad) != p.Listed || (p.Listed > 0 && p.Cursor == "") {
			t.Fatalf("%d rows and %d bad of %d, cursor %q", len(p.Rows), len(p.Bad), p.Listed, p.Cursor)
		}
		for _, b := range p.Bad {
			if b.Place == "" || b.Err == nil {
				t.Fatalf("no place or error: %v", b)
			}
		}
	})
}

func TestControlConfig(t *testing.T) {
	for url, ok := range map[string]bool{
		"unix:/run/kea/s": true, "/run/kea/s": true, "http://127.0.0.1:8000/": true, "https://[::1]:8000": true,
		"": false, "unix:": false, "unix:run/kea": false, "unix://host/path": false, "http:///": false, "ftp://x/": false, "run/kea": false, "http://u:p@x/": false, "http://[::1/": false,
	} {
		if _, err := control.NewControl(control.ControlConfig{URL: url}); (err == nil) != ok || (err != nil && !errors.Is(err, scan.ErrConfig)) {
			t.Errorf("%q: %v", url, err)
		}
	}
	for _, c := range []control.ControlConfig{{Password: "x"}, {PasswordFile: "x"}, {Certificate: "x"}, {Key: "x"}} {
		c.URL = "https://x/"
		if _, err := control.NewControl(c); !errors.Is(err, scan.ErrConfig) {
			t.Errorf("%+v: %v", c, err)
		}
	}
}

func TestControlOverHTTPEnds(t *testing.T) {
	hung := make(chan struct{})
	server := httptest.NewServer(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
		io.Copy(io.Discard, r.Body)
		select {
		case <-hung:
		case <-r.Context().Done():
		}
	}))
	defer server.Close()
	defer close(hung)
	c := keatest.NewControl(t, control.ControlConfig{URL: server.URL, Timeout: 50 * time.Millisecond})
	if _, err := c.Version(t.Context()); !errors.Is(err, context.DeadlineExceeded) || !strings.Contains(err.Error(), "no answer within 50ms") {
		t.Errorf("hung: %v", err)
	}
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	if _, err := c.Version(ctx); !errors.Is(err, context.Canceled) {
		t.Errorf("cancelled: %v", err)
	}
}

func TestControlOverUnixEnds(t *testing.T) {
	path := filepath.Join(t.TempDir(), "s")
	hung, err := net.Listen("unix", path+"h") // nobody accepts, and nobody answers
	errtest.Must(t, err)
	defer hung.Close()
	if _, err := keatest.NewControl(t, control.ControlConfig{URL: "unix:" + path + "h", Timeout: 50 * time.Millisecond}).Version(t.Context()); !errors.Is(err, context.DeadlineExceeded) {
		t.Errorf("hung: %v", err)
	}
	listener, err := net.Listen("unix", path)
	errtest.Must(t, err)
	defer listener.Close()
	answers := make(chan string, 1)
	go func() {
		for {
			conn, err := listener.Accept()
			if err != nil {
				return
			}
			conn.Read(make([]byte, 4096))
			io.WriteString(conn, <-answers)
			conn.Close()
		}
	}()
	c := keatest.NewControl(t, control.ControlConfig{URL: "unix:" + path}) // whoever answers has time for it
	answers <- `{"result":0,"te`
	if _, err := c.Version(t.Context()); !errors.Is(err, control.ErrReply) {
		t.Errorf("cut short: %v", err)
	}
	answers <- `{"result":0,"text":"9.9"}`
	if v, err := c.Version(t.Context()); err != nil || v != "9.9" {
		t.Errorf("version %q, %v", v, err)
	}
	listener.Close()
	if _, err := c.Version(t.Context()); err == nil || !strings.Contains(err.Error(), "is Kea running") {
		t.Errorf("away: %v", err)
	}
	if _, err := keatest.NewControl(t, control.ControlConfig{URL: path + "x"}).Version(t.Context()); err == nil || !strings.Contains(err.Error(), "is Kea running") {
		t.Errorf("never there: %v", err)
	}
}

// TestControlMeetsAClosingConnection: Kea closes a connection that was idle at the moment at which the next command is sent on it.
func TestControlMeetsAClosingConnection(t *testing.T) {
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	errtest.Must(t, err)
	var connections, requests atomic.Int32
	done := make(chan struct{})
	go func() {
		defer close(done)
		for {
			conn, err := listener.Accept()
			if err != nil {
				return
			}
			connections.Add(1)
			buffer := make([]byte, 4096)
			for range 2 {
				n, err := conn.Read(buffer)
				if err != nil {
					break
				}
				if requests.Add(1)%2 == 0 {
					break // read, and closed without an answer
				}
				if !bytes.Contains(buffer[:n], []byte("\r\n\r\n{")) || bytes.Contains(bytes.ToLower(buffer[:n]), []byte("idempotency")) {
					t.Errorf("header and body came apart, or too much: %q", buffer[:n])
				}
				io.WriteString(conn, "HTTP/1.1 200 OK\r\nContent-Length: 25\r\n\r\n"+`{"result":0,"text":"9.9"}`)
			}
			conn.Close()
		}
	}()
	c := keatest.NewControl(t, control.ControlConfig{URL: "http://" + listener.Addr().String()})
	for range 3 {
		if v, err := c.Version(t.Context()); err != nil || v != "9.9" {
			t.Errorf("version %q, %v", v, err)
		}
	}
	if n := connections.Load(); n != 3 {
		t.Errorf("%d connections for three commands, each second of which is cut off", n)
	}
	c.Close()
	listener.Close()
	<-done
}

func TestReplyIsCapped(t *testing.T) {
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		chunk := bytes.Repeat([]byte(" "), 1<<10)
		for range 64 {
			if _, err := w.Write(chunk); err != nil {
				return
			}
		}
	}))
	defer server.Close()
	if _, err := keatest.NewControl(t, control.ControlConfig{URL: server.URL, Longest: 32 << 10}).Version(t.Context()); !errors.Is(err, control.ErrReplyTooLong) {
		t.Errorf("error %v", err)
	}
}

// TestLeaseIsReread asks a Kea for its leases one by one, also by pages as where lease6-get is forbidden.
func TestLeaseIsReread(t *testing.T) {
	k := keatest.NewKea(t, nil)
	k.Start()
	k.AddMany(0, 10)
	c := k.Asks()
	all := k.All()
	ways := map[string]func(context.Context, netip.Addr, binding.Kind) (record.Row, bool, time.Time, error){"lease6-get": c.Lease, "lease6-get-page": c.NextLease}
	for i := range 10 {
		l := keatest.MadeLease(i)
		address := netip.MustParseAddr(l["ip-address"].(string))
		kind := binding.NA
		if l["type"] == "IA_PD" {
			kind = binding.PD
		}
		for name, ask := range ways {
			r, found, asked, err := ask(t.Context(), address, kind)
			if err != nil || !found || asked.IsZero() || keatest.SummaryOf(r) != all[address.String()] {
				t.Errorf("%v by %s: found %v, asked %v, %v\n got %s\nwant %s", address, name, found, asked, err, keatest.SummaryOf(r), all[address.String()])
			}
		}
	}
	for name, ask := range ways {
		for _, nobodys := range []string{"2001:db8::7", "2001:db8:1::5:5", "ffff::"} { // before, between and behind those that there are
			if _, found, _, err := ask(t.Context(), netip.MustParseAddr(nobodys), binding.NA); found || err != nil {
				t.Errorf("%s, which nobody has, by %s: found %v, %v", nobodys, name, found, err)
			}
		}
	}
	if v, err := c.Version(t.Context()); err != nil || !strings.HasPrefix(v, fmt.Sprintf("%d.", leasetest.FindKea(t).Release/100)) {
		t.Errorf("version %q, %v", v, err)
	}
	if _, err := c.Ask(t.Context(), "lease6-nonsense", nil); !errors.Is(err, control.ErrUnsupported) {
		t.Errorf("unknown command: %v", err)
	}
}
