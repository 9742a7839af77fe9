package config

import (
	"fmt"
	"slices"
	"strings"

	"github.com/leasehold/leasehold/feed/upstream"
	"github.com/leasehold/leasehold/internal/typed"
	"github.com/leasehold/leasehold/protocol/requestor"
)

// checkFeeder runs all checks of an agent's configuration.
func (c *checker) checkFeeder(f *Feeder) {
	c.applyTags(f)
	c.checkNodeAddresses(f.Cluster)
	c.checkIdentity(&f.TLS)
	if f.HTTP.Listen != "" {
		// Only profiles are restricted to loopback, because they show the inside of the process and cost processor time. Metrics are not restricted: they
		// contain no customer data, and Prometheus must reach them.
		if host, ok := c.checkHostPort("http.listen", f.HTTP.Listen); ok && f.HTTP.Pprof && !isLoopback(host) && !f.HTTP.Insecure {
			c.errorf("http.pprof", "%s is not on loopback, and anybody could read the agent's profiles: "+
				"listen on loopback, or remove http.pprof; if the network is trusted, set http.insecure: true", f.HTTP.Listen)
		}
	}
	c.checkLog(f.Log)
	if len(f.Sources) == 0 {
		c.errorf("sources", "is empty: nothing to feed")
	}
	names := map[string]bool{}
	for i := range f.Sources {
		key := fmt.Sprintf("sources[%d]", i)
		c.checkSource(key, &f.Sources[i])
		if name := f.Sources[i].Name; names[name] {
			c.errorf(key+".name", "%q is there twice: give each DHCP server, or pair, one source", name)
		}
		names[f.Sources[i].Name] = true
	}
	c.checkDuplicateUse(f)
}

// checkDuplicateUse reports an error if two listeners have the same address, and warns if two sources read the same file or URL.
func (c *checker) checkDuplicateUse(f *Feeder) {
	listens, reads := map[string]string{}, map[string]string{} // the first key that uses each address or file
	listen := func(key, at string) {
		if other := listens[at]; other != "" && at != "" {
			c.errorf(key, "%s is also %s", at, other)
			return
		}
		listens[at] = key
	}
	read := func(key, what string) {
		if other := reads[what]; other != "" && what != "" {
			c.warnf(key, "%s is also %s: two sources have the same leases", what, other)
			return
		}
		reads[what] = key
	}
	listen("http.listen", f.HTTP.Listen)
	for i, s := range f.Sources {
		key := fmt.Sprintf("sources[%d].", i)
		switch {
		case s.Kea != nil:
			listen(key+"kea.push.listen", s.Kea.Push.Listen)
			read(key+"kea.leases", s.Kea.Leases)
			read(key+"kea.control.url", s.Kea.Control.URL)
		case s.ISC != nil:
			read(key+"isc_dhcp.leases", s.ISC.Leases)
		case s.Dnsmasq != nil:
			listen(key+"dnsmasq.socket", s.Dnsmasq.Socket)
			read(key+"dnsmasq.leases", s.Dnsmasq.Leases)
		}
	}
}

// checkDialAddress checks an address that the agent connects to.
func (c *checker) checkDialAddress(key, s string) {
	if _, ok := c.checkHostPort(key, s); ok && strings.HasSuffix(s, ":0") {
		c.errorf(key, "%q: want a port other than 0", s)
	}
}

func (c *checker) checkSource(key string, s *Source) {
	if len(s.Name) == 0 || len(s.Name) > 255 {
		c.errorf(key+".name", "%d octets, want 1 to 255: the name of the DHCP server, or of the pair", len(s.Name))
	}
	kinds := 0
	if s.Kea != nil {
		kinds++
		c.checkKea(key+".kea", s.Kea)
	}
	if s.ISC != nil {
		kinds++
		c.checkRequired(key+".isc_dhcp.leases", s.ISC.Leases)
	}
	if s.Dnsmasq != nil {
		kinds++
		c.checkRequired(key+".dnsmasq.leases", s.Dnsmasq.Leases)
		c.checkLinks(key+".dnsmasq.links", s.Dnsmasq.Links)
		if s.Dnsmasq.IPv4 && len(s.Dnsmasq.Links) > 0 {
			c.errorf(key+".dnsmasq.links", "is for IPv6: with ipv4, set config to dnsmasq's configuration file")
		} else if !s.Dnsmasq.IPv4 && s.Dnsmasq.Config != "" {
			c.errorf(key+".dnsmasq.config", "is read only with ipv4: true. For IPv6, set links")
		}
	}
	if s.Upstream != nil {
		kinds++
		c.checkUpstream(key+".upstream", s.Upstream)
	}
	if kinds != 1 {
		c.errorf(key, "has %d of kea, isc_dhcp, dnsmasq and upstream, want exactly one", kinds)
	}
}

func (c *checker) checkClientTLS(key string, t *ClientTLS) {
	if (t.Certificate == "") != (t.Key == "") {
		c.errorf(key, "certificate and key go together")
	}
}

func (c *checker) checkUpstream(key string, u *Upstream) {
	if len(u.Servers) == 0 {
		c.errorf(key+".servers", "is empty: want the address of a server that speaks leasequery")
	}
	for i, s := range u.Servers {
		place := fmt.Sprintf("%s.servers[%d]", key, i)
		if address, err := requestor.ServerAddress(s); err != nil {
			c.errorf(place, "%q: want host or host:port, such as [2001:db8::1]:547", s)
		} else {
			c.checkDialAddress(place, address)
		}
	}
	if len(u.Links)+len(u.RelayIDs)+len(u.RemoteIDs)+len(u.ClientIDs) == 0 {
		c.errorf(key, "has no queries: set links, relay_ids, remote_ids or client_ids")
	}
	if u.Everything && !u.Active {
		c.errorf(key+".everything", "goes with active")
	}
	c.checkLinks(key+".links", u.Links)
	c.checkClientTLS(key+".tls", &u.TLS)
	if u.TLS.Certificate == "" && (u.TLS.CA != "" || u.TLS.ServerName != "") {
		c.errorf(key+".tls", "servers require a client certificate: set certificate and key")
	}
	c.checkIdentifiers(key+".relay_ids", u.RelayIDs, 130)
	c.checkIdentifiers(key+".client_ids", u.ClientIDs, 130)
	for i, s := range u.RemoteIDs {
		if id, err := parseRemoteID(s); err != nil || len(id.ID) == 0 || len(id.ID) > 1024 {
			c.errorf(fmt.Sprintf("%s.remote_ids[%d]", key, i), "%q: want ENTERPRISE:HEX, with 1 to 1024 octets", s)
		}
	}
	if slices.ContainsFunc(c.errors, func(p Problem) bool { return keysOverlap(key, p.Key) }) { // the source would report the same error again
		return
	}
	source, err := u.Source()
	if err == nil {
		err = source.Check()
	}
	if err != nil {
		c.errorf(key, "%s", strings.TrimPrefix(err.Error(), upstream.ErrConfig.Error()+": "))
	}
}

func (c *checker) checkIdentifiers(key string, hex []string, most int) {
	for i, s := range hex {
		if b, err := typed.ID(s); err != nil || len(b) == 0 || len(b) > most {
			c.errorf(fmt.Sprintf("%s[%d]", key, i), "%q: want 1 to %d octets in hex", s, most)
		}
	}
}

func (c *checker) checkLinks(key string, links []Link) {
	names := map[string]bool{}
	for i, l := range links {
		key, before := fmt.Sprintf("%s[%d]", key, i), len(c.errors)
		if l.Name == "" || len(l.Prefixes) == 0 {
			c.errorf(key, "want a name and at least one prefix")
		} else if names[l.Name] {
			c.errorf(key+".name", "%q is there twice: put all prefixes of a link into one entry", l.Name)
		}
		names[l.Name] = true
		for j, p := range l.Prefixes {
			if x, err := typed.Prefix(p); err != nil || !x.Addr().Is6() {
				c.errorf(fmt.Sprintf("%s.prefixes[%d]", key, j), "%q: want an IPv6 prefix", p)
			} else if x.Masked() != x {
				c.errorf(fmt.Sprintf("%s.prefixes[%d]", key, j), "%q: has bits set after its length", p)
			}
		}
		for j, r := range l.Relays {
			if a, err := typed.Address(r); err != nil || !a.Is6() || a.Zone() != "" {
				c.errorf(fmt.Sprintf("%s.relays[%d]", key, j), "%q: want an IPv6 address", r)
			}
		}
		if _, err := l.Definition(); err != nil && len(c.errors) == before {
			c.errorf(key, "%v", err)
		}
	}
}

// checkRequired reports an error if a required key is empty.
func (c *checker) checkRequired(key, value string) {
	if value == "" {
		c.errorf(key, "is needed")
	}
}
