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

// Config says what a guard goes by.
type Config struct {
	Credentials *mtls.Credentials // nil: TLS is off, and everybody may do everything
	Audit       *audit.Log        // nil discards
	Node        string            // the node's name, for the audit log
	Logger      *slog.Logger      // nil discards
}

// Guard lets calls pass, or refuses them. Any number of goroutines may use it. Make one with New.
type Guard struct {
	credentials *mtls.Credentials
	audit       *audit.Log
	node        string
	log         *slog.Logger
	methods     map[string]rule
	routes      map[string]rule
	warned      turns // hosts
	repeated    turns // lines of the audit log
}

// New makes a guard, which decides who may call what on the cluster's own ports.
func New(cfg Config) *Guard {
	if cfg.Logger == nil {
		cfg.Logger = slog.New(slog.DiscardHandler)
	}
	return &Guard{credentials: cfg.Credentials, audit: cfg.Audit, node: cfg.Node, log: cfg.Logger, methods: methodRules(), routes: routeRules()}
}

// required reports whether the roles of callers count.
func (g *Guard) required() bool { return g.credentials != nil && g.credentials.Mode() == mtls.Required }

// check says why a caller may not make the call, or would not be let once TLS is required; nil where nothing stands against it. Clear text
// over gRPC was counted when the connection began, and ends by itself when TLS becomes required.
func (g *Guard) check(c *call, request any) *refusal {
	if g.credentials == nil || !c.tls && c.port != mtls.HTTP && !g.required() {
		return nil
	}
	return c.judge(c.who, request)
}

// call is what is known of a call, or of a request over HTTP, before it is read.
type call struct {
	rule
	port mtls.Port
	addr net.Addr      // of the caller
	who  mtls.Identity // the zero one in clear text
	tls  bool
}

// callOf looks up who calls a method of gRPC.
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

// settle turns a refusal into the error that the caller gets. While TLS is not required it lets the caller pass, and says what is to come.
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

// RefusedConnection writes to the audit log that package mtls has refused a connection, so that no call came.
func (g *Guard) RefusedConnection(port mtls.Port, peer net.Addr, why error) {
	c := call{rule: rule{action: audit.Connect}, port: port, addr: peer}
	g.write(&c, audit.Record{Who: c.caller(), On: string(port), Err: why, Refused: true})
}

// maxObject is how much of what a caller calls a member or a source is kept, in octets. Valid names are shorter.
const maxObject = 255

// write writes a line of the audit log, unless it repeats one of the last minute.
func (g *Guard) write(c *call, r audit.Record) {
	r.Node, r.Action, r.On = g.node, c.action, strings.Clone(r.On[:min(len(r.On), maxObject)])
	if r.Action == "" {
		r.Action = audit.Action(c.does)
	}
	if r.Err != nil {
		r.Err = errors.New(status.Convert(r.Err).Message()) // without the code
	}
	if c.repeated || r.Refused {
		like := []string{host(c.addr), strconv.FormatBool(r.Err == nil)}
		whenFull := 1
		if r.Refused {
			whenFull = 0
		}
		if !r.Refused || c.who.Role != "" { // who has no role has one line for all that is refused
			like = append(like, r.Who.Role, r.Who.Name, string(r.Action), r.On)
		}
		if r.Times = g.repeated.take(strings.Join(like, "\x00"), time.Now(), whenFull); r.Times == 0 {
			return
		}
	}
	g.audit.Write(r)
}

// caller is who calls, for the audit log, by the connection alone.
func (c *call) caller() audit.Who {
	return audit.Who{Role: string(c.who.Role), Name: c.who.Name, From: c.addr.String()}
}

// address is an address as text.
type address string

// Network is the network of the cluster's own ports, from which a caller came.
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
