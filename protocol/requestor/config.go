package requestor

import (
	"context"
	"net"
	"net/netip"
	"time"

	"github.com/leasehold/leasehold/protocol/starttls"
)

// Defaults of Config.
const (
	// DefaultDialTimeout is long enough for three TCP SYN packets, which are sent after 0, 1 and 3 s. So a connection can still succeed if the
	// server's virtual address moves to another node during that time.
	DefaultDialTimeout = 4 * time.Second
	DefaultDataTimeout = 300 * time.Second // BULK_LQ_DATA_TIMEOUT (RFC 5460 5.6)
	DefaultUserTimeout = 5 * time.Second
	DefaultPatience    = 3 * time.Second
	DefaultRounds      = 4
	DefaultTries       = 5                // LQ_MAX_RC (RFC 5007 4.1.4)
	DefaultMinBackoff  = time.Second      // LQ_TIMEOUT (RFC 5007 4.1.4)
	DefaultMaxBackoff  = 10 * time.Second // LQ_MAX_RT (RFC 5007 4.1.4)
	DefaultSpoolMemory = 8 << 20
	// DefaultSilence is ACTIVE_LQ_RCV_TIMEOUT (RFC 7653 6.4).
	DefaultSilence = 120 * time.Second
)

// Config holds the requestor's identity, timeouts, retries and callbacks. A field that is zero or negative gets its default.
type Config struct {
	// ClientID is the requestor's own DUID, sent in every query (RFC 5007 4.1.1: MUST); 1 to 130 octets. It has no default.
	ClientID []byte
	// DialTimeout is the timeout for opening one connection. It is also the timeout for one lookup of a host name.
	DialTimeout time.Duration
	// DataTimeout is BULK_LQ_DATA_TIMEOUT of RFC 5460 5.6: how long the requestor waits for a server to accept a query or to send more data.
	DataTimeout time.Duration
	// FirstAnswer is the timeout for the server's first message after the requestor has sent a query or asked for a subscription. When the
	// timeout expires, the attempt fails with ErrUnanswered. This detects servers that accept more connections than they serve. 0 disables this
	// timeout; then only DataTimeout and Silence apply.
	FirstAnswer time.Duration
	// UserTimeout is TCP_USER_TIMEOUT: how long the query or the keepalive probes may stay unacknowledged. Probes are sent every second while
	// no data arrives. This timeout detects a dead host, before or during its answer. It does not detect a server process that hangs on a
	// working host: see Patience.
	UserTimeout time.Duration
	// Silence is ACTIVE_LQ_RCV_TIMEOUT of RFC 7653 6.4: how long Watch waits for the next complete message before it treats the server as
	// failed. Servers send a keepalive message every 60 s. The RFC says that this timeout SHOULD NOT be less than 120 s.
	Silence time.Duration
	// Patience is how long QueryAny waits for a silent server before it also asks the next server. QueryAny still waits for the silent server,
	// for at most DataTimeout, and uses the first complete answer.
	Patience time.Duration
	// TLS makes every connection use TLS (RFC 7653 8.2). The server's certificate must contain the host name or address by which the caller
	// named the server. Nil means no TLS.
	TLS *starttls.Client
	// ReceiveBuffer is SO_RCVBUF in octets; 0 means the system's default.
	ReceiveBuffer int
	// Rounds is how many times QueryAny asks all of its servers.
	Rounds int
	// Keep is an optional pool that keeps connections open for the next query. If it is nil, each query opens a new connection.
	Keep *Connections
	// SourcePort is the local UDP port of QueryUDP. If it is 0, or if the port cannot be opened, QueryUDP uses any free port. Some servers
	// always send their answers to port 546 (ClientPort), regardless of the query's source port. So ClientPort works with all servers, but
	// opening it needs root or CAP_NET_BIND_SERVICE.
	SourcePort int
	// Tries is LQ_MAX_RC of RFC 5007 4.1.4: how many times QueryUDP sends a query to one server.
	Tries int
	// MinBackoff and MaxBackoff set the exponential backoff between rounds. In one round, each server is asked once. QueryAny waits MinBackoff
	// before its second round; RFC 5460 5.5 requires at least a short wait. Each further wait is twice as long, up to MaxBackoff, with a jitter
	// of 10 % (RFC 8415 15). Watch uses the same backoff, but its default for MaxBackoff is ACTIVE_LQ_IDLE_TIMEOUT (60 s). For QueryUDP,
	// MinBackoff is LQ_TIMEOUT and MaxBackoff is LQ_MAX_RT (RFC 5007 4.1.4).
	MinBackoff, MaxBackoff time.Duration
	// SpoolMemory is how many octets of an answer QueryAny keeps in memory; the rest goes to a temporary file.
	SpoolMemory int
	// SpoolDir is the folder for the temporary file of an answer that exceeds SpoolMemory. Empty means the system's temporary folder.
	SpoolDir string
	// MaxAnswer is how many octets of an answer QueryAny keeps at most. A larger one ends the query with ErrTooLarge. 0 means no limit.
	MaxAnswer int64
	// Stream makes QueryAny call its callback as soon as each client arrives, instead of waiting for the complete answer. With Stream, QueryAny
	// fails if an answer is interrupted after its first client. It cannot ask another server, because that server would repeat the answer from
	// the start.
	Stream bool
	// AcceptPartial makes QueryAny and Race hand over the largest partial answer (see ErrPartialAnswer) if no answer is complete. They still
	// return an *AttemptsError. Without it, Conn.Query ends at once if the first message says that the answer is partial.
	AcceptPartial bool
	// Tolerant makes the requestor accept an answer even if the data or relay data of a client is malformed. Such a client is reported with
	// Client.Flaw set. Without Tolerant, the query fails with ErrProtocol. Use Tolerant for a server that sends some malformed messages,
	// because the server's other messages are still useful (RFC 5007 4.3.3).
	Tolerant bool
	// Server is an optional callback that checks the server's DUID. It is called for every valid LEASEQUERY-REPLY, before any client of the
	// answer is reported. If it returns an error, the attempt fails. duid points into the message, so copy it to keep it. Several goroutines
	// may call Server at once. Nil accepts any server.
	Server func(duid []byte) error
	// BaseTime is an optional callback that receives the OPTION_LQ_BASE_TIME of each answer to a bulk query. It is also called for an answer that has no
	// clients, or has the status NotConfigured. The answer may still fail after the call. Several goroutines may call BaseTime at once.
	BaseTime func(seconds uint32)
	// Discarded is an optional callback for every discarded message, with the reason. A message is discarded if it belongs to another query or
	// requestor, has no server-id (RFC 5007 4.2.2), or is not an answer. The query keeps waiting for a valid message. Several goroutines may
	// call Discarded at once.
	Discarded func(server string, why error)
	// Report is an optional callback for every failed attempt. It is also called when a server is silent and the next server is asked too;
	// Attempt.Err then wraps ErrSilent. Watch also calls Report for every subscription that ends. QueryAny and Watch never call Report
	// concurrently.
	Report func(Attempt)
	// Device, if not empty, is the VRF or interface through which TCP connections leave. Only Linux obeys it.
	Device string
	// Dial, if not nil, replaces the default TCP dialer. Dial then receives host names unresolved.
	Dial func(ctx context.Context, server string) (net.Conn, error)
	// Lookup, if not nil, replaces the system's resolver for host names.
	Lookup func(ctx context.Context, host string) ([]netip.Addr, error)

	asked string // the server as the caller gave it, before its name was resolved
}

// withDefaults returns the settings of a requestor, with a default for each field that is zero or negative.
func (c Config) withDefaults() Config {
	c.DialTimeout = orDefault(c.DialTimeout, DefaultDialTimeout)
	c.DataTimeout = orDefault(c.DataTimeout, DefaultDataTimeout)
	c.Silence = orDefault(c.Silence, DefaultSilence)
	c.UserTimeout = orDefault(c.UserTimeout, DefaultUserTimeout)
	c.Patience = orDefault(c.Patience, DefaultPatience)
	c.Rounds = orDefault(c.Rounds, DefaultRounds)
	c.Tries = orDefault(c.Tries, DefaultTries)
	c.MinBackoff = orDefault(c.MinBackoff, DefaultMinBackoff)
	c.MaxBackoff = max(c.MinBackoff, orDefault(c.MaxBackoff, DefaultMaxBackoff))
	c.SpoolMemory = orDefault(c.SpoolMemory, DefaultSpoolMemory)
	if c.Server == nil {
		c.Server = func([]byte) error { return nil }
	}
	if c.Discarded == nil {
		c.Discarded = func(string, error) {}
	}
	if c.Report == nil {
		c.Report = func(Attempt) {}
	}
	if c.Lookup == nil {
		c.Lookup = func(ctx context.Context, host string) ([]netip.Addr, error) {
			return net.DefaultResolver.LookupNetIP(ctx, "ip", host)
		}
	}
	return c
}

func orDefault[T int | time.Duration](v, def T) T {
	if v <= 0 {
		return def
	}
	return v
}
