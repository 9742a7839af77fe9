// Package dnscache remembers the addresses of host names, so that programs go on reaching each other while DNS fails. A name is only a hint:
// certificates and node ids decide whether the right peer has answered.
package dnscache

import (
	"cmp"
	"context"
	"fmt"
	"log/slog"
	"net"
	"net/netip"
	"slices"
	"sync"
	"time"

	"github.com/leasehold/leasehold/internal/host"
)

const (
	// patience is how long a caller waits for DNS if an older answer is known. A slower answer serves the next caller.
	patience = 50 * time.Millisecond
	// lookupTimeout leaves the system's resolver time to try its second and third server.
	lookupTimeout = 15 * time.Second
	// silentAfter is the age from which a lookup without an answer is reported.
	silentAfter = 3 * time.Second
	// refreshEvery is how often Run looks all names up.
	refreshEvery = 10 * time.Second
	// headStart is how long a connection to one address may take before the next address is tried as well (RFC 8305 section 5).
	headStart = 250 * time.Millisecond
)

// Cache has the last known addresses of names. The zero value is empty, and uses the system's resolver. It is safe for concurrent use.
type Cache struct {
	// Resolve, if not nil, replaces the system's resolver.
	Resolve func(ctx context.Context, host string) ([]netip.Addr, error)
	// Host opens the connections; nil: this machine.
	Host *host.Host

	mu    sync.Mutex
	names map[string]*name
}

// name is what is known of one host name.
type name struct {
	addresses []netip.Addr  // of the last lookup that has succeeded
	hint      netip.Addr    // see Hint
	err       error         // of the last lookup
	asked     time.Time     // when the running lookup began
	done      chan struct{} // closed when it ends; nil if none runs
	cancel    context.CancelFunc
}

// entry returns the entry of a host. The caller holds mu.
func (c *Cache) entry(host string) *name {
	if c.names == nil {
		c.names = map[string]*name{}
	}
	if c.names[host] == nil {
		c.names[host] = new(name)
	}
	return c.names[host]
}

// hostName returns the host of host:port. ok is false if it is an IP address.
func hostName(address string) (host string, ok bool) {
	host, _, _ = net.SplitHostPort(address)
	_, err := netip.ParseAddr(host)
	return host, host != "" && err != nil
}

// Hint gives an IP address for the name in host:port, which is tried after the known ones while DNS fails.
func (c *Cache) Hint(address string, ip netip.Addr) {
	if host, ok := hostName(address); ok {
		c.mu.Lock()
		defer c.mu.Unlock()
		c.entry(host).hint = ip
	}
}

// refresh begins a lookup unless one runs, and returns a copy of the entry. The lookup outlives its callers, because the next ones need it.
func (c *Cache) refresh(host string) name {
	c.mu.Lock()
	defer c.mu.Unlock()
	n := c.entry(host)
	if n.done != nil {
		return *n
	}
	ctx, cancel := context.WithTimeout(context.Background(), lookupTimeout)
	n.asked, n.done, n.cancel = time.Now(), make(chan struct{}), cancel
	go func() {
		defer cancel()
		addresses, err := c.resolve(ctx, host)
		c.mu.Lock()
		defer c.mu.Unlock()
		if n.err = err; err == nil {
			n.addresses = addresses
		}
		close(n.done)
		n.done = nil
	}()
	return *n
}

func (c *Cache) resolve(ctx context.Context, host string) ([]netip.Addr, error) {
	if c.Resolve != nil {
		return c.Resolve(ctx, host)
	}
	return net.DefaultResolver.LookupNetIP(ctx, "ip", host)
}

// Lookup returns the addresses of a host: those that DNS gives now or, if it fails or is slow, those that were known before.
func (c *Cache) Lookup(ctx context.Context, host string) ([]netip.Addr, error) {
	before := c.refresh(host)
	var impatient <-chan time.Time
	if len(before.addresses) > 0 || before.hint.IsValid() {
		impatient = time.After(patience - time.Since(before.asked))
	}
	select {
	case <-before.done:
	case <-impatient:
	case <-ctx.Done():
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	switch n := c.entry(host); {
	case n.hint.IsValid() && (n.err != nil || n.done != nil) && !slices.Contains(n.addresses, n.hint):
		return append(slices.Clone(n.addresses), n.hint), nil
	case len(n.addresses) > 0:
		return slices.Clone(n.addresses), nil
	case n.err != nil:
		return nil, n.err
	}
	return nil, &net.DNSError{Name: host, Err: "DNS does not answer", IsTimeout: true, UnwrapErr: ctx.Err()}
}

// Dial opens a TCP connection to host:port. Of several addresses it takes the first that answers.
func (c *Cache) Dial(ctx context.Context, d net.Dialer, address string) (conn net.Conn, err error) {
	host, ok := hostName(address)
	if !ok {
		return c.Host.Dial(ctx, &d, "tcp", address)
	}
	ips, err := c.Lookup(ctx, host)
	if err != nil {
		return nil, &net.OpError{Op: "dial", Net: "tcp", Err: err}
	}
	_, port, _ := net.SplitHostPort(address)
	ctx, connected := context.WithCancel(ctx)
	defer connected()
	conns, errs := make([]net.Conn, len(ips)), make([]error, len(ips))
	var dialing sync.WaitGroup
	for i := 0; i < len(ips) && (i == 0 || ctx.Err() == nil); i++ {
		ended := make(chan struct{})
		dialing.Go(func() {
			defer close(ended)
			if conns[i], errs[i] = c.Host.Dial(ctx, &d, "tcp", net.JoinHostPort(ips[i].Unmap().String(), port)); errs[i] == nil {
				connected()
			}
		})
		select {
		case <-ended:
		case <-time.After(headStart):
		}
	}
	dialing.Wait()
	if conn = cmp.Or(conns...); conn == nil {
		return nil, errs[0]
	}
	for _, other := range conns {
		if other != nil && other != conn {
			_ = other.Close() // nothing was sent on it
		}
	}
	return conn, nil
}

// Failure returns why the name in host:port does not resolve now; nil if it does, or is an IP address.
func (c *Cache) Failure(address string) error {
	host, _ := hostName(address)
	c.mu.Lock()
	defer c.mu.Unlock()
	switch n := c.names[host]; {
	case n == nil:
		return nil
	case n.err == nil && n.done != nil && time.Since(n.asked) > silentAfter:
		return fmt.Errorf("lookup %s: DNS does not answer", host)
	default:
		return n.err
	}
}

// Run looks up the names in some host:port addresses again and again, so that each is known before it is needed. It logs when one stops or
// begins to resolve. When ctx ends, it ends all lookups and waits for them.
func (c *Cache) Run(ctx context.Context, addresses func() []string, log *slog.Logger) {
	defer c.endLookups()
	tick := time.NewTicker(time.Second)
	defer tick.Stop()
	refreshed, failing := map[string]time.Time{}, map[string]bool{}
	for {
		for _, address := range addresses() {
			host, ok := hostName(address)
			if !ok {
				continue
			}
			err := c.Failure(address)
			switch {
			case err != nil && !failing[host]:
				log.Warn("DNS does not resolve a name; using its last address, if there is one", "name", host, "error", err)
			case err == nil && failing[host]:
				log.Info("DNS resolves a name again", "name", host)
			}
			if failing[host] = err != nil; err != nil || time.Since(refreshed[host]) >= refreshEvery {
				refreshed[host] = c.refresh(host).asked
			}
		}
		select {
		case <-tick.C:
		case <-ctx.Done():
			return
		}
	}
}

func (c *Cache) endLookups() {
	var running []chan struct{}
	c.mu.Lock()
	for _, n := range c.names {
		if n.done != nil {
			n.cancel()
			running = append(running, n.done)
		}
	}
	c.mu.Unlock()
	for _, done := range running {
		<-done
	}
}
