package bulk

import (
	"net/netip"
	"strings"
	"time"

	"golang.org/x/sync/semaphore"
	"golang.org/x/time/rate"

	"github.com/leasehold/leasehold/internal/wording"
	"github.com/leasehold/leasehold/protocol/dhcpv6"
	"github.com/leasehold/leasehold/protocol/leasequery"
)

// endPolicy is the reason for ending a requestor's answers or subscription when a new policy does not allow them.
const endPolicy reason = "policy"

// rules holds the policy and the limits of the TCP server. A rules value is immutable: Reconfigure replaces it, and each connection detects
// this by comparing the pointer.
type rules struct {
	config Config
	policy *leasequery.Policy
}

// config returns the configuration of bulk leasequery that applies now.
func (s *Server) config() *Config { return &s.rules.Load().config }

// Reconfigure replaces the server's policy, limits and timeouts. The new values also apply to open connections. These fields of config are
// ignored, and keep the values given to New: TLS, Answering, Queries, DrainTimeout, SendBuffer, Active.Enabled and Active.Insecure.
// Reconfigure is safe for concurrent use.
//
// Running answers continue under the old policy. But if a requestor is not in the new policy, its running answers end with QueryTerminated,
// and its next query on an idle connection gets NotAllowed. If a requestor's rights have changed, its subscriptions get DataMissing and
// then end with QueryTerminated. The requestor then subscribes again and asks for all bindings.
func (s *Server) Reconfigure(config Config, policy *leasequery.Policy) {
	s.mu.Lock()
	defer s.mu.Unlock()
	was := s.rules.Load()
	first := &was.config
	config = config.withDefaults()
	config.TLS, config.Answering, config.DrainTimeout, config.SendBuffer = first.TLS, first.Answering, first.DrainTimeout, first.SendBuffer
	config.Active.Enabled, config.Active.Insecure = first.Active.Enabled, first.Active.Insecure
	config.Queries = first.Queries
	now := &rules{config, policy}
	s.rules.Store(now)
	s.strangers.Forget()
	if s.hub != nil {
		s.hub.Configure(now.config.Active)
	}
	s.admission.reconsiderQueue(now)
	s.admission.each(func(c *conn) { c.reconsider(was, now) })
}

// reconsider ends the connection's answers or subscription if the new rules do not allow them. Queries that begin at the same time are
// checked against the new rules anyway. admission.mu is held.
func (c *conn) reconsider(was, now *rules) {
	if c.requestor == nil {
		return // an unknown requestor has no running queries
	}
	before, _ := was.identify(c.peer.Addr(), c.names)
	after, known := now.identify(c.peer.Addr(), c.names)
	_, idle := c.idle()
	switch {
	case !known && !idle:
		c.end(endPolicy, "this requestor may no longer send queries here")
	case known && c.subscribed() && (before.entry == nil || !before.entry.SameRights(after.entry)):
		c.end(endPolicy, "what this requestor may see has changed; subscribe again")
	default:
		c.mu.Lock()
		c.armRead(time.Now()) // the timeouts may have changed
		c.mu.Unlock()
	}
	signal(c.room) // the receiver may be waiting for a rate or limit that has changed
}

// isKnown reports whether the newest policy has the requestor of the TCP connection.
func (c *conn) isKnown() bool {
	_, known := c.server.rules.Load().identify(c.peer.Addr(), c.names)
	return known
}

// judge applies the newest rules to the connection, and reports whether its requestor may ask. The receiver calls it before each message,
// and again after it has added the query to the running ones: from then on reconsider sees the query.
func (c *conn) judge() (allowed bool) {
	if r := c.server.rules.Load(); r != c.rules {
		c.judgeBy(r)
	}
	return !c.barred
}

// judgeBy is judge for rules that are new to the TCP connection. It is a separate function so that the receiver's stack
// stays small.
func (c *conn) judgeBy(r *rules) {
	c.rules = r
	who, known := r.identify(c.peer.Addr(), c.names)
	if c.barred = !known; c.barred {
		return
	}
	c.entry = who.entry
	c.maxQueries = orDefault(who.entry.MaxQueriesPerConnection, r.config.MaxQueriesPerConnection)
	c.requestor.limit(who.entry, &r.config)
}

// notAllowed is the status text for a requestor that is not in the policy.
const notAllowed = wording.UnknownRequestor

// bar answers NotAllowed to a requestor that is not in the policy, and stops reading its TCP connection (RFC 5460 7.1).
func (c *conn) bar(m message) error {
	c.server.strangers.Asked(c.peer.Addr())
	if _, err := c.refuse(m, dhcpv6.StatusNotAllowed, notAllowed); err != nil {
		return err
	}
	return errStop
}

// barBegun is like bar, for a message whose query was already added to the running ones.
func (c *conn) barBegun(q *query, m message) error {
	q.refusedWith(dhcpv6.StatusNotAllowed, notAllowed)
	octets, err := c.server.family.refuse(nil, c.socket, m, dhcpv6.StatusNotAllowed, notAllowed)
	if begun, err := c.take(q, m, &reply{message: octets}, err); !begun && err != nil {
		return err
	}
	return errStop
}

// identity says which requestor a connection belongs to.
type identity struct {
	key   requestorKey
	entry *leasequery.Requestor
	names []string
}

// identify finds a requestor in the policy: first by the names in its verified certificate, if it presented one, then by its source
// address.
func (r *rules) identify(from netip.Addr, names []string) (_ identity, known bool) {
	if entry, ok := r.policy.LookupNames(names); ok {
		return identity{requestorKey{names: strings.Join(names, " ")}, entry, names}, true
	}
	if entry, ok := r.policy.Lookup(from); ok {
		return identity{requestorKey{addr: from}, entry, names}, true
	}
	return identity{names: names}, false
}

// tokens limit how many queries of one requestor run at the same time.
type tokens struct {
	*semaphore.Weighted
	most int64
}

// limit sets the requestor's query limit and rate from its stanza, or else from the configuration. If the query limit changes, tokens that
// are in use are returned to the old semaphore.
func (r *requestor) limit(entry *leasequery.Requestor, config *Config) {
	most := int64(orDefault(entry.MaxQueries, config.MaxQueriesPerRequestor))
	if t := r.queries.Load(); t == nil || t.most != most {
		r.queries.Store(&tokens{semaphore.NewWeighted(most), most})
	}
	perSecond, burst := config.rateOf(entry)
	switch l := r.limiter.Load(); {
	case perSecond <= 0:
		r.limiter.Store(nil)
	case l == nil:
		r.limiter.Store(rate.NewLimiter(perSecond, burst))
	case l.Limit() != perSecond || l.Burst() != burst:
		l.SetLimit(perSecond) // keeps the limiter's count of used tokens
		l.SetBurst(burst)
	}
}
