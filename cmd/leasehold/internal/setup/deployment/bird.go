package deployment

import (
	"encoding/binary"
	"fmt"
	"net/netip"
	"slices"
	"strings"
)

// Defaults of Bird.
const (
	DefaultAS        = 64512 // the first of those for private use (RFC 6996)
	DefaultRouterIDs = "10.254.0.0"
)

// Peer is a router to which the nodes announce their routes.
type Peer struct {
	Addr netip.Addr // the router's address; the router gets only the routes of this address family
	AS   uint32
}

// Bird is a deployment of anycast addresses by BGP.
type Bird struct {
	Plan
	Addresses []netip.Addr // the anycast addresses
	Peers     []Peer       // the routers that each node has a session with
	AS        uint32       // the AS number of the nodes
	RouterIDs netip.Addr   // IPv4 base address: node i, counted from 1, has this address plus i as its router id
	BFD       bool         // whether dead neighbours are found by BFD (RFC 5880), in a third of a second
	Birdc     string       // absolute path of birdc on the nodes
	Socket    string       // bird's control socket; empty: its default
}

// birdNode is the input of the templates for one node.
type birdNode struct {
	Bird
	Node     Node
	RouterID netip.Addr
	Agent    string
	AfterAll string
	User     string // the user that `leasehold ready` runs as; if empty, it runs as root without capabilities
	Before   string // the unit that must start after `leasehold ready`; may be empty
	Writes   string // an additional folder to which `leasehold ready` must be able to write; may be empty
}

// Files are the files of every node: bird.conf, leasehold-ready.service and leasehold-anycast.service. Errors wrap ErrPlan.
func (b Bird) Files() ([]File, error) {
	if err := b.check(); err != nil {
		return nil, err
	}
	birdc := b.Birdc
	if b.Socket != "" {
		birdc += " -s " + b.Socket
	}
	var enable, disable, enablePartial, disablePartial []string
	for i, protocol := range []string{"leasehold", "leasehold_ipv4"} { // a static protocol has one family
		if addresses := b.Of(i == 1); len(addresses) > 0 {
			on := fmt.Sprintf("if %s; then %s enable %s", b.IfListens(addresses...), birdc, protocol)
			off := birdc + " disable " + protocol
			enable, enablePartial = append(enable, on+"; fi"), append(enablePartial, on+"_partial; fi")
			disable, disablePartial = append(disable, off), append(disablePartial, off+"_partial")
		}
	}
	// The usual protocols come first: a bird that still runs an older file lacks the others.
	join := func(usual, partial []string) string { return strings.Join(slices.Concat(usual, partial), " && ") }
	up, partial, down := join(enable, disablePartial), join(disable, enablePartial), join(disable, disablePartial)
	first := b.RouterIDs.As4()
	var files []File
	for i, n := range b.Nodes {
		var id [4]byte
		binary.BigEndian.PutUint32(id[:], binary.BigEndian.Uint32(first[:])+uint32(i)+1)
		data := birdNode{Bird: b, Node: n, RouterID: netip.AddrFrom4(id),
			Agent:    fmt.Sprintf("--up \"%s\" --partial \"%s\" --down \"%s\"", up, partial, down),
			AfterAll: down, User: "bird"}
		for _, f := range [][2]string{{"bird.conf", "bird.conf.tmpl"}, {"leasehold-ready.service", "ready.service.tmpl"},
			{"leasehold-anycast.service", "anycast.service.tmpl"}} {
			file, err := render(n.Name, f[0], f[1], data)
			if err != nil {
				return nil, err
			}
			files = append(files, file)
		}
	}
	return files, nil
}

func (b Bird) check() error {
	if err := b.Plan.check(); err != nil {
		return err
	}
	seen := b.nodeAddresses()
	for _, a := range b.Addresses {
		if !isUsable(a) || seen[a] {
			return fmt.Errorf("%w: anycast address %v: want a global address, not a node's, and not twice", ErrPlan, a)
		}
		seen[a] = true
		if len(b.Peers) > 0 && !slices.ContainsFunc(b.Peers, func(p Peer) bool { return p.Addr.Is4() == a.Is4() }) {
			return fmt.Errorf("%w: anycast address %v needs a router with an %s address: add a --peer", ErrPlan, a, family(a))
		}
	}
	for _, p := range b.Peers {
		plainAddress := p.Addr.IsValid() && !p.Addr.Is4In6() && p.Addr.Zone() == ""
		if !plainAddress || p.AS == 0 || seen[p.Addr] {
			return fmt.Errorf("%w: router %v of AS %d: want its address and AS number, not twice", ErrPlan, p.Addr, p.AS)
		}
		seen[p.Addr] = true
		if err := b.checkNodesHaveFamily(p.Addr); err != nil {
			return err
		}
		if len(b.Addresses) > 0 && len(b.Of(p.Addr.Is4())) == 0 {
			return fmt.Errorf("%w: router %v would get no route: there is no anycast address of %s", ErrPlan, p.Addr, family(p.Addr))
		}
	}
	switch {
	case len(b.Addresses) == 0:
		return fmt.Errorf("%w: no anycast address", ErrPlan)
	case len(b.Peers) == 0:
		return fmt.Errorf("%w: no router to tell", ErrPlan)
	case b.AS == 0:
		return fmt.Errorf("%w: AS 0", ErrPlan)
	case !b.RouterIDs.Is4():
		return fmt.Errorf("%w: router ids from %v: want an IPv4 address", ErrPlan, b.RouterIDs)
	case !plainPath.MatchString(b.Birdc) || (b.Socket != "" && !plainPath.MatchString(b.Socket)):
		return fmt.Errorf("%w: paths of birdc %q and its socket %q: want absolute paths of plain characters", ErrPlan, b.Birdc, b.Socket)
	}
	return nil
}

// Of returns the anycast addresses of IPv4, or the others.
func (b Bird) Of(ipv4 bool) []netip.Addr {
	return slices.DeleteFunc(slices.Clone(b.Addresses), func(a netip.Addr) bool { return a.Is4() != ipv4 })
}

// List is the anycast addresses for a title.
func (b Bird) List() string {
	var out []string
	for _, a := range b.Addresses {
		out = append(out, a.String())
	}
	return strings.Join(out, ", ")
}
