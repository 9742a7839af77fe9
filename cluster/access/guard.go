package access

import (
	"context"
	"errors"
	"log/slog"
	"net"
	"strconv"
	"strings"
	"time"

	"google.golang.org/grpc/peer"
	"google.golang.org/grpc/status"

	"github.com/leasehold/leasehold/cluster/audit"
	"github.com/leasehold/leasehold/cluster/mtls"
)

// Config holds the settings of a Guard.
type Config struct {
	Credentials *mtls.Credentials // the node's TLS credentials; nil: TLS is off, and all calls are allowed
	Audit       *audit.Log        // the audit log; nil discards the records
	Node        string            // the node's name, for the audit log
	Logger      *slog.Logger      // receives warnings; nil discards them
}

// Guard allows or refuses calls by the caller's role. Create it with New. It is safe for concurrent use.
type Guard struct {
	credentials *mtls.Credentials
	revocations Revocations // may be nil
	audit       *audit.Log
	node        string
	log         *slog.Logger
	methods     map[string]rule
	routes      map[string]rule
	warned      turns // limits the warnings for each host
	repeated    turns // limits repeated lines in the audit log
}

// New returns a Guard with the built-in rules for gRPC methods and HTTP routes.
func New(cfg Config) *Guard {
	if cfg.Logger == nil {
		cfg.Logger = slog.New(slog.DiscardHandler)
	}
	return &Guard{credentials: cfg.Credentials, audit: cfg.Audit, node: cfg.Node, log: cfg.Logger, methods: methodRules(), routes: routeRules()}
}

// required reports whether TLS is required, and so whether roles are enforced.
func (g *Guard) required() bool { return g.credentials != nil && g.credentials.Mode() == mtls.Required }

// check returns why the call is refused, or would be refused once TLS is required; nil if the call is allowed. It skips gRPC in
// clear text while TLS is optional: package mtls counts these connections, and closes them when TLS becomes required.
func (g *Guard) check(c *call, request any) *refusal {
	if g.credentials == nil || !c.tls && c.port != mtls.HTTP && !g.required() {
		return nil
	}
	return c.judge(c.who, request)
}

// call holds the rule and the caller of a gRPC call or an HTTP request.
type call struct {
	rule
	port mtls.Port
	addr net.Addr      // the caller's address
	who  mtls.Identity // the caller's identity; zero in clear text
	tls  bool
}

// callOf returns the rule and the caller of a gRPC call.
func (g *Guard) callOf(ctx context.Context, method string) call {
	return newCall(ctx, ruleOf(g.methods, method))
}

func newCall(ctx context.Context, r rule) call {
	c := call{rule: r, port: mtls.GRPC, addr: address("")}
	if p, ok := peer.FromContext(ctx); ok {
		c.addr = p.Addr
	}
	c.identify(mtls.FromContext(ctx))
	return c
}

func (c *call) identify(conn *mtls.Conn) {
	if conn != nil {
		c.who, _ = conn.Identity()
		c.tls = !conn.Clear()
	}
}

// settle turns a refusal into the error that the caller gets. While TLS is optional, the call is allowed, and a warning is
// logged.
func (g *Guard) settle(c *call, by audit.Who, on string, why *refusal) error {
	if g.required() {
		g.credentials.Refused(c.port, c.addr, why)
		g.write(c, audit.Record{Who: by, On: on, Err: why, Refused: true})
		return why
	}
	if !c.tls {
		g.credentials.CountClear(c.port, c.addr)
	}
	if g.warned.take(host(c.addr), time.Now(), 0) > 0 {
		g.log.Warn("a caller would be refused once cluster.tls.mode is required", "port", string(c.port), "peer", c.addr.String(), "error", why)
	}
	return nil
}

// RefusedConnection writes an audit record for a connection that package mtls refused during the handshake. Use it as
// mtls.Config.Refused.
func (g *Guard) RefusedConnection(port mtls.Port, peer net.Addr, why error) {
	c := call{action: audit.Connect, port: port, addr: peer}
	g.write(&c, audit.Record{Who: c.caller(), On: string(port), Err: why, Refused: true})
}

// maxObject limits the length of a member's or source's name in an audit record, in octets. Valid names are shorter.
const maxObject = 255

// write writes a line of the audit log, unless it repeats one of the last minute.
func (g *Guard) write(c *call, r audit.Record) {
	r.Node, r.Action, r.On = g.node, c.action, strings.Clone(r.On[:min(len(r.On), maxObject)])
	if r.Action == "" {
		r.Action = audit.Action(c.does)
	}
	if r.Err != nil {
		r.Err = errors.New(status.Convert(r.Err).Message()) // drop the gRPC status code
	}
	if c.repeated || r.Refused {
		like := []string{host(c.addr), strconv.FormatBool(r.Err == nil)}
		whenFull := 1
		if r.Refused {
			whenFull = 0
		}
		if !r.Refused || c.who.Role != "" { // all refusals of a caller without a role share one line
			like = append(like, r.Who.Role, r.Who.Name, string(r.Action), r.On)
		}
		r.Times = g.repeated.take(strings.Join(like, "\x00"), time.Now(), whenFull)
		if r.Times == 0 {
			return
		}
	}
	g.audit.Write(r)
}

// caller returns the peer of the connection, for the audit log. It ignores forwarding; see by.
func (c *call) caller() audit.Who {
	return audit.Who{Role: string(c.who.Role), Name: c.who.Name, From: c.addr.String()}
}

// address is an address as text.
type address string

// Network returns "tcp".
func (address) Network() string { return "tcp" }

// String returns the address of a caller.
func (a address) String() string { return string(a) }

func host(a net.Addr) string {
	host, _, err := net.SplitHostPort(a.String())
	if err != nil {
		return a.String()
	}
	return host
}
