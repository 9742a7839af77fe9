package requestor

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"slices"

	"github.com/leasehold/leasehold/internal/wording"
)

// target is one address of a server, and what is known about it.
type target struct {
	name    string // as errors say it: the server as given, with the address if that is not the same
	asked   string // the server as given, whose name a certificate must bear
	address string // to connect to
	running bool   // it is being asked
	refused bool   // it refused the query for what it is: asking again gets the same answer
}

func (t *target) askable() bool { return !t.running && !t.refused }

// server is a server as it was given, with the addresses of its name from the last lookup.
type server struct {
	given   string
	literal bool // an address, or nothing to look up
	targets []*target
}

// newServers returns the servers as they were given, each with its port.
func newServers(given []string, config Config) ([]*server, error) {
	if len(given) == 0 {
		return nil, fmt.Errorf("%w: no server to ask", ErrQuery)
	}
	var out []*server
	for _, g := range given {
		s := &server{given: g}
		if config.Dial == nil {
			address, err := ServerAddress(g)
			if err != nil {
				return nil, err
			}
			host, _, err := net.SplitHostPort(address)
			if err != nil {
				return nil, fmt.Errorf("%w: server: %w", ErrQuery, err)
			}
			g, s.given = address, address
			_, err = netip.ParseAddr(host)
			s.literal = err == nil || host == ""
		} else {
			s.literal = true
		}
		if s.literal {
			s.targets = []*target{{name: g, asked: g, address: g}}
		}
		out = append(out, s)
	}
	return out, nil
}

// askable reports whether it makes sense to ask the server once more.
func (s *server) askable() bool {
	for _, t := range s.targets {
		if t.askable() {
			return true
		}
	}
	return len(s.targets) == 0
}

// lookUp finds the server's addresses, in the order that the system prefers (RFC 6724). What is known about an address is kept.
func (s *server) lookUp(ctx context.Context, config Config) error {
	if s.literal {
		return nil
	}
	host, port, err := net.SplitHostPort(s.given)
	if err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(ctx, config.DialTimeout)
	defer cancel()
	addrs, err := config.Lookup(ctx, host)
	if err != nil {
		return fmt.Errorf("look up %q: %w", host, err)
	}
	known := map[string]*target{}
	for _, t := range s.targets {
		known[t.address] = t
	}
	s.targets = nil
	for _, a := range addrs {
		address := net.JoinHostPort(a.Unmap().String(), port)
		t := known[address]
		if t == nil {
			t = &target{name: s.given + wording.NameAt + address, asked: s.given, address: address}
		}
		s.targets = append(s.targets, t)
	}
	if len(s.targets) == 0 {
		return fmt.Errorf("look up %q: no addresses", host)
	}
	return nil
}

// keepIPv6 removes the server's IPv4 addresses, because DHCPv6 over UDP needs IPv6. If no other address is left, it returns an error.
func (s *server) keepIPv6() error {
	found := len(s.targets) > 0
	s.targets = slices.DeleteFunc(s.targets, func(t *target) bool {
		host, _, err := net.SplitHostPort(t.address)
		a, notAddress := netip.ParseAddr(host)
		return err == nil && notAddress == nil && a.Unmap().Is4()
	})
	if found && len(s.targets) == 0 {
		return errors.New("leasequery over UDP needs an IPv6 address (RFC 5007)")
	}
	return nil
}
