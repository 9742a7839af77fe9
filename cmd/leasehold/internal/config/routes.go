package config

import (
	"encoding/binary"
	"fmt"
	"net/netip"
	"path"
	"strings"
	"time"

	"github.com/leasehold/leasehold/fsm/store"
	"github.com/leasehold/leasehold/internal/typed"
	"github.com/leasehold/leasehold/protocol/requestor"
)

// Routes is the configuration of `leasehold routes`; routesreference.yaml explains each key.
type Routes struct {
	Servers        []string       `yaml:"servers"`     // host or host:port (the default port is 547); they are tried in order
	ServersVRF     string         `yaml:"servers_vrf"` // the VRF through which the servers are reached; empty: none
	TLS            ClientTLS      `yaml:"tls"`         // STARTTLS is used if a certificate is set
	Interfaces     []string       `yaml:"interfaces"`
	FurtherLinks   []FurtherLink  `yaml:"further_links"`
	UpstreamRelays int            `yaml:"upstream_relays" range:"0,8"`
	InterfaceIDs   InterfaceIDs   `yaml:"interface_ids"`
	Unreachable    []netip.Prefix `yaml:"unreachable"`
	TableID        uint32         `yaml:"table"` // the routing table; 0 selects the main table, or the VRF's table
	VRF            string         `yaml:"vrf"`
	Metric         uint32         `yaml:"metric"`
	StateFile      string         `yaml:"state_file" file:"write"` // if empty, leases are not saved
	Active         bool           `yaml:"active"`
	PollInterval   time.Duration  `yaml:"poll_interval" range:"1s"`
	Grace          time.Duration  `yaml:"grace" range:"0s"`
	MaxAnswerMiB   int            `yaml:"max_answer_mib" range:"1,65536"`
	Findings       RoutesFindings `yaml:"findings"`
	HTTP           RoutesHTTP     `yaml:"http"`
	Log            Log            `yaml:"log"`

	SubscriberAddresses bool `yaml:"subscriber_addresses"`
}

// RoutesFindings configures which problems `leasehold routes` reports. The subject of a Silence is an interface, or a prefix that contains the
// customer's.
type RoutesFindings struct {
	Silence []Silence `yaml:"silence"`
}

// RoutesHTTP configures the listener at which `leasehold routes` serves its metrics.
type RoutesHTTP struct {
	Listen string `yaml:"listen"` // host:port; if empty, there is no listener
}

// FurtherLink is a link that is not attached to this router: its clients are behind another relay. If Interface is set, that relay may be
// only behind this interface. Interface is needed if this router's relay forwards the other relay's messages with the unspecified
// link-address (::).
type FurtherLink struct {
	Prefix    netip.Prefix `yaml:"prefix"`
	Interface string       `yaml:"interface"`
}

// InterfaceIDs maps the Interface-Id options of the router's relay (RFC 8415 21.18) to interfaces.
type InterfaceIDs struct {
	Names bool      `yaml:"names"`
	Fixed []FixedID `yaml:"fixed"`
}

// FixedID maps one Interface-Id to an interface. Exactly one of Number and Hex must be set.
type FixedID struct {
	Interface string  `yaml:"interface"`
	Number    *uint32 `yaml:"number"`
	Hex       string  `yaml:"hex"`
}

// encodings returns each sequence of octets that may represent this Interface-Id, or nil if f is invalid. A number has two encodings, because
// relays differ in byte order.
func (f FixedID) encodings() []string {
	if f.Number != nil && f.Hex == "" {
		return []string{string(binary.BigEndian.AppendUint32(nil, *f.Number)), string(binary.LittleEndian.AppendUint32(nil, *f.Number))}
	}
	if id, err := typed.ID(f.Hex); err == nil && len(id) > 0 && f.Number == nil {
		return []string{string(id)}
	}
	return nil
}

// DefaultRoutes returns the default configuration of `leasehold routes`. The default metric is above 1024, the metric of a static route, so the
// kernel prefers a static route.
func DefaultRoutes() Routes {
	return Routes{
		Interfaces: []string{"*"}, Metric: 1139, StateFile: "/var/lib/leasehold-routes/routes.json", Active: true, PollInterval: 5 * time.Minute,
		Grace: store.EndlessGrace, MaxAnswerMiB: 64, Log: Log{Level: "info", Format: "text"},
	}
}

// LoadRoutes is like Load, for the file of `leasehold routes`.
func LoadRoutes(file string, sets []string) (Routes, []Problem, error) {
	data, err := readFile(file)
	if err != nil {
		return Routes{}, nil, err
	}
	return ParseRoutes(file, data, sets)
}

// ParseRoutes is like LoadRoutes, but takes the file's content.
func ParseRoutes(file string, data []byte, sets []string) (Routes, []Problem, error) {
	return parse(file, data, sets, DefaultRoutes(), (*checker).checkRoutes)
}

// FixedIDs maps the octets of each fixed Interface-Id to the name of its interface. An id that is configured as a number appears in both byte orders.
func (r *Routes) FixedIDs() map[string]string {
	ids := map[string]string{}
	for _, f := range r.InterfaceIDs.Fixed {
		for _, id := range f.encodings() {
			ids[id] = f.Interface
		}
	}
	return ids
}

func (c *checker) checkRoutes(r *Routes) {
	c.applyTags(r)
	if len(r.Servers) == 0 {
		c.errorf("servers", "is empty: want the address of a server that speaks leasequery")
	}
	for i, s := range r.Servers {
		if _, err := requestor.ServerAddress(s); err != nil {
			c.errorf(fmt.Sprintf("servers[%d]", i), "%q: want host or host:port, such as [2001:db8::1]:547", s)
		}
	}
	if c.checkClientTLS("tls", &r.TLS); r.TLS.Certificate == "" && (r.TLS.CA != "" || r.TLS.ServerName != "") {
		c.errorf("tls", "servers require a client certificate: set certificate and key")
	}
	if len(r.Interfaces) == 0 {
		c.errorf("interfaces", `is empty: want names or patterns, such as ["cust*"]`)
	}
	for i, pattern := range r.Interfaces {
		if _, err := path.Match(pattern, ""); err != nil {
			c.errorf(fmt.Sprintf("interfaces[%d]", i), "%q: %v", pattern, err)
		} else if strings.Contains(pattern, "[:") || strings.Contains(pattern, "{") {
			c.warnf(fmt.Sprintf("interfaces[%d]", i), "%q: only *, ? and [...] are special here. Write a class as [0-9], and each name of a list as a pattern of its own", pattern)
		}
	}
	for i, l := range r.FurtherLinks {
		c.checkGlobalPrefix(fmt.Sprintf("further_links[%d].prefix", i), l.Prefix)
	}
	for i, p := range r.Unreachable {
		key := fmt.Sprintf("unreachable[%d]", i)
		if c.checkGlobalPrefix(key, p); p != p.Masked() {
			c.errorf(key, "%v has bits set behind its length: is it %v?", p, p.Masked())
		}
	}
	c.checkFixedIDs(r.InterfaceIDs.Fixed)
	if r.Metric == 0 {
		c.errorf("metric", "0 is the kernel's default of 1024, which other routes have too: want a metric of its own")
	}
	if r.HTTP.Listen != "" {
		c.checkHostPort("http.listen", r.HTTP.Listen)
	}
	c.checkFindings(Findings{Silence: r.Findings.Silence})
	c.checkLog(r.Log)
}

func (c *checker) checkGlobalPrefix(key string, p netip.Prefix) {
	if !p.Addr().Is6() || p.Addr().Is4In6() || !p.Addr().IsGlobalUnicast() {
		c.errorf(key, "want a global IPv6 prefix, such as 2001:db8:3::/64")
	}
}

func (c *checker) checkFixedIDs(fixed []FixedID) {
	means := map[string]string{}
	for i, f := range fixed {
		key := fmt.Sprintf("interface_ids.fixed[%d]", i)
		if f.Interface == "" || f.encodings() == nil {
			c.errorf(key, "want an interface, and either a number or hex")
		}
		for _, id := range f.encodings() {
			if other, ok := means[id]; ok && other != f.Interface {
				c.errorf(key, "Interface-Id %x could also mean interface %q", id, other)
				break
			}
			means[id] = f.Interface
		}
	}
}
