package config

import (
	"fmt"
	"log/slog"
	"net/netip"

	"github.com/leasehold/leasehold/internal/typed"
)

// queryTypes maps the name of each query type that a requestor stanza may list to the type's number (RFC 5007 4.1.2.1, RFC 5460 5.1). "mac" and
// "all" exist only for DHCPv4; their numbers are leasequery.QueryByMAC and QueryForAll.
func queryTypes() map[string]uint8 {
	return map[string]uint8{"address": 1, "client-id": 2, "relay-id": 3, "link-address": 4, "remote-id": 5, "mac": 6, "all": 7}
}

// QueryTypeNumbers returns the numbers of the query types that this requestor may use; nil means all types.
func (r *Requestor) QueryTypeNumbers() []uint8 {
	var out []uint8
	for _, n := range r.QueryTypes {
		out = append(out, queryTypes()[n])
	}
	return out
}

// ServerDUIDBytes returns the configured server DUID. If it is empty, the cluster generates one.
func (c *Config) ServerDUIDBytes() []byte {
	b, _ := typed.ID(c.ServerDUID) // checked when the file was read
	return b
}

// RelayIDBytes returns RelayIDs, decoded from hex.
func (r *Restricted) RelayIDBytes() [][]byte {
	var out [][]byte
	for _, s := range r.RelayIDs {
		b, _ := typed.ID(s) // checked when the file was read
		out = append(out, b)
	}
	return out
}

// checkPolicy checks the requestor stanzas, the relay data setting, the server DUID and the first policy.
func (c *checker) checkPolicy(cfg *Config) {
	c.checkRelayData("relay_data", cfg.RelayData, false)
	if b, err := typed.ID(cfg.ServerDUID); err != nil || len(b) > 130 || (len(b) > 0 && len(b) < 3) {
		c.errorf("server_duid", "%q, want 3 to 130 octets in hex", cfg.ServerDUID)
	}
	c.checkFirstPolicy(cfg.Cluster.FirstPolicy)
	seen := &seenStanzas{tls: cfg.TLS.Mode, prefixes: map[netip.Prefix]string{}, names: map[string]string{}}
	for i := range cfg.Requestors {
		key, r := fmt.Sprintf("requestors[%d]", i), &cfg.Requestors[i]
		c.checkRequestor(key, r, seen)
		if n := cfg.Bulk.MaxConnections; r.MaxConnections > n {
			c.warnf(key+".max_connections", "%d, but a node accepts only bulk.max_connections (%d) from all requestors together", r.MaxConnections, n)
		}
	}
}

func (c *checker) checkLog(l Log) {
	var level slog.Level
	if err := level.UnmarshalText([]byte(l.Level)); err != nil {
		c.errorf("log.level", "%q, want debug, info, warn or error", l.Level)
	}
	if l.Format != "text" && l.Format != "json" {
		c.errorf("log.format", "%q, want text or json", l.Format)
	}
}
