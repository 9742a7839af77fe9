package requestor

import (
	"context"
	"fmt"
	"math"
	"net/netip"
	"slices"
	"sync"
	"time"

	"github.com/leasehold/leasehold/protocol/dhcpv6"
)

// QueryUDP sends a query by address or by client-id over UDP (RFC 5007 4.3.2). It calls the callback (the argument "each") for every client
// in the first answer. If a server refuses the query, or does not answer within LQ_TIMEOUT (Config.MinBackoff), QueryUDP also asks the next
// server. It keeps retransmitting to silent servers, up to LQ_MAX_RC times (Config.Tries).
//
// If the answer is a list of links (OPTION_LQ_CLIENT_LINK), QueryUDP sends a query for each link. It sends these queries first to the
// server that returned the list. If no server answers, the error is an *AttemptsError, or wraps the context's error or ErrQuery.
func QueryUDP(ctx context.Context, servers []string, config Config, q Query, each func(*Client) error) error {
	config = config.withDefaults()
	config.Dial = nil // UDP has no connections
	if _, err := q.newDatagram(config.ClientID); err != nil {
		return err
	}
	if config.SourcePort < 0 || config.SourcePort > math.MaxUint16 {
		return fmt.Errorf("%w: %d is not a UDP port to send from", ErrQuery, config.SourcePort)
	}
	given, err := newServers(servers, config)
	if err != nil {
		return err
	}
	var failed []Attempt
	var targets []*target
	for _, s := range given {
		err := s.lookUp(ctx, config)
		if err == nil {
			err = s.keepIPv6()
		}
		if err != nil {
			failed = append(failed, Attempt{Server: s.given, Err: err})
			config.Report(failed[len(failed)-1])
		}
		targets = append(targets, s.targets...)
	}
	if len(targets) == 0 {
		return &AttemptsError{Attempts: failed}
	}
	b := &broadcast{config: config, targets: targets, failed: failed, ports: ports{config: config}}
	defer b.ports.close()
	links, err := b.query(ctx, q, each)
	if err != nil {
		return err
	}
	if len(links) > 0 && q.LinkAddress.IsValid() && !q.LinkAddress.IsUnspecified() {
		return fmt.Errorf("%w: the answer to a query for one link is a list of links", ErrProtocol)
	}
	for _, link := range links {
		q.LinkAddress, b.failed = link, nil
		if _, err := b.query(ctx, q, each); err != nil {
			return fmt.Errorf("ask for the client on the link %v: %w", link, err)
		}
	}
	return nil
}

// broadcast asks several servers over UDP for the same thing.
type broadcast struct {
	config  Config
	targets []*target // in the order in which they are asked
	failed  []Attempt
	ports   ports
}

// query asks until one server has answered. It passes the answer's clients to each, or returns the links that the answer lists.
func (b *broadcast) query(ctx context.Context, q Query, each func(*Client) error) ([]netip.Addr, error) {
	message, err := q.newDatagram(b.config.ClientID)
	if err != nil {
		return nil, err
	}
	d, err := b.ask(ctx, message)
	if err != nil {
		return nil, err
	}
	// The server that has answered is asked first from now on.
	i := slices.Index(b.targets, d.target)
	b.targets = slices.Concat([]*target{d.target}, b.targets[:i], b.targets[i+1:])
	m, err := dhcpv6.ParseMessage(d.reply)
	if err != nil {
		return nil, err
	}
	if v, ok := m.Options.First(dhcpv6.OptionLQClientLink); ok {
		list, err := dhcpv6.ParseLQClientLink(v)
		if err != nil {
			return nil, fmt.Errorf("%w: %w", ErrProtocol, err)
		}
		return slices.Collect(list.Addresses()), nil
	}
	all := separate(m)
	for _, one := range all {
		if err := b.handOver(one, len(all) == 1, each); err != nil {
			return nil, err
		}
	}
	return nil, nil
}

// handOver passes the client in m, if there is one, to each. only is true if the answer has no other client. Otherwise relay data outside
// the client data is ignored, because it may belong to any of the clients.
func (b *broadcast) handOver(m dhcpv6.Message, only bool, each func(*Client) error) error {
	c := Client{tolerant: b.config.Tolerant}
	found, err := c.parseMessage(m)
	if err == nil && found && only && !c.HasRelay && c.Flaw == nil { // some servers put it beside the client data (RFC 5007 4.1.2.4 does not say where)
		if v, ok := m.Options.First(dhcpv6.OptionLQRelayData); ok {
			err = c.relayOrFlaw(v)
		}
	}
	if err != nil {
		return fmt.Errorf("%w: %w", ErrProtocol, err)
	}
	if !found {
		return nil
	}
	c.LastTransaction = age(c.LastTransaction, time.Now())
	return each(&c)
}

// age returns how many seconds ago a client last spoke to its server. ISC dhcpd puts the time itself into OPTION_CLT_TIME, in seconds since
// 1970: read as an age, this number is longer than DHCPv6 has existed.
func age(told uint32, now time.Time) uint32 {
	const year2001 = 1_000_000_000
	if told < year2001 {
		return told
	}
	return uint32(max(now.Unix()-int64(told), 0))
}

// ask sends a query to one server after the other until one has answered without an error.
func (b *broadcast) ask(ctx context.Context, message []byte) (*datagrams, error) {
	asking, stop := context.WithCancel(ctx)
	type end struct {
		d   *datagrams
		err error
	}
	ends, silent := make(chan end, len(b.targets)), make(chan struct{}, len(b.targets))
	var running sync.WaitGroup
	defer running.Wait()
	defer stop()
	next, open := 0, 0
	begin := func() {
		if next == len(b.targets) {
			return
		}
		d := b.newDatagrams(message, b.targets[next], silent)
		next, open = next+1, open+1
		running.Go(func() { ends <- end{d, d.run(asking)} })
	}
	for begin(); open > 0; {
		select {
		case <-silent:
			begin()
		case e := <-ends:
			open--
			if e.err == nil {
				return e.d, nil
			}
			if ctx.Err() != nil {
				return nil, context.Cause(ctx)
			}
			b.failed = append(b.failed, Attempt{Server: e.d.target.name, Err: e.err})
			b.config.Report(b.failed[len(b.failed)-1])
			begin()
		}
	}
	return nil, &AttemptsError{Attempts: b.failed}
}
