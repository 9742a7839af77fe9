package config

import (
	"fmt"
	"time"
)

// UDP configures leasequery over UDP (RFC 5007), at the address and port of leasequery.listen.
type UDP struct {
	Enabled bool `yaml:"enabled" reload:"start"`
	// Rate limits the queries per second from one source address; 0 means no limit. Burst is the number of queries that may arrive at once before
	// Rate applies.
	Rate  float64 `yaml:"rate" range:"0,1e9" want:"0 to 1e9 queries a second" reload:"now"`
	Burst int     `yaml:"burst" range:"0,1000000000" zero:"two seconds' worth" reload:"now"`
	// MaxHops is the maximum number of relays that may forward a query. A query with more than 32 relays is never parsed.
	MaxHops int `yaml:"max_hops" range:"1,32" reload:"now"`
	// Hold is how long a query waits while the cluster has no leader, or the node answers others. After this timeout the query is dropped.
	Hold    time.Duration `yaml:"hold" range:"0s,1m" reload:"now"`
	Sockets int           `yaml:"sockets" range:"0,1024" zero:"one for each processor" reload:"start"`
	// Multicast lists the interfaces on which the node answers queries to All_DHCP_Relay_Agents_and_Servers and All_DHCP_Servers.
	Multicast []string `yaml:"multicast" reload:"start"`
	// RawFragments sends large answers in fragments of 1,280 octets, through a raw socket. These fragments bypass IPsec policies for UDP.
	RawFragments bool `yaml:"raw_fragments" reload:"start"`
}

func (c *checker) checkUDP(cfg *Config) {
	u := &cfg.UDP
	if a := cfg.Leasequery.Listen.Addr(); u.Enabled && a.Unmap().Is4() {
		c.errorf("leasequery.listen", "%v is IPv4, but DHCPv6 needs IPv6: listen on an IPv6 address, or set udp.enabled: false", a)
	}
	c.warnBurstWithoutRate("udp", u.Rate, u.Burst)
	for i, name := range u.Multicast {
		if name == "" {
			c.errorf(fmt.Sprintf("udp.multicast[%d]", i), "is empty: want the name of an interface")
		}
	}
}

// warnBurstWithoutRate warns if a burst is set without a rate, because the burst then has no effect. Do not use it for a requestor stanza: a
// stanza without a rate can use its burst with the node's rate.
func (c *checker) warnBurstWithoutRate(key string, rate float64, burst int) {
	if rate == 0 && burst > 0 {
		c.warnf(key+".burst", "has no effect without %s.rate", key)
	}
}
