package config

import (
	"encoding/hex"
	"fmt"
	"net/netip"
	"strings"

	"github.com/leasehold/leasehold/fsm/binding"
	"github.com/leasehold/leasehold/internal/certificate"
	"github.com/leasehold/leasehold/internal/typed"
)

// Requestor is one entry (a "stanza") in the policy's list of requestors. It identifies requestors by source prefix or certificate name, and
// sets their rights and limits.
type Requestor struct {
	Name       string         `yaml:"name" json:"name,omitempty"`
	Prefixes   []netip.Prefix `yaml:"prefixes" json:"prefixes,omitempty"`
	Names      []string       `yaml:"names" json:"names,omitempty"`                                                                 // DNS names, URIs, IP or mail addresses in the requestor's certificate
	QueryTypes []string       `yaml:"query_types" json:"query_types,omitempty" empty:"allows every type"`                           // the function queryTypes lists the valid values
	Restricted *Restricted    `yaml:"restricted" json:"restricted,omitempty" null:"write {} or name links, relay_ids or addresses"` // if nil, the requestor sees all leases
	Sensitive  []uint16       `yaml:"sensitive_options" json:"sensitive_options,omitempty" null:"list codes, or write []"`
	RelayData  RelayData      `yaml:"relay_data" json:"relay_data,omitzero"`                       // if empty, the top-level relay_data setting applies
	Relayed    string         `yaml:"relayed" json:"relayed,omitempty"`                            // allow or refuse relayed queries over UDP
	Active     string         `yaml:"active" json:"active,omitempty" empty:"allows subscriptions"` // allow or refuse subscriptions

	ActiveSensitive         []uint16 `yaml:"active_sensitive_options" json:"active_sensitive_options,omitempty" null:"list codes, or write []"`
	Rate                    float64  `yaml:"rate" json:"rate,omitempty" range:"0,1e9" want:"0 to 1e9 queries a second"`
	Burst                   int      `yaml:"burst" json:"burst,omitempty" range:"0,1000000000" zero:"two seconds' worth"`
	MaxConnections          int      `yaml:"max_connections" json:"max_connections,omitempty"`
	MaxQueriesPerConnection int      `yaml:"max_queries_per_connection" json:"max_queries_per_connection,omitempty"`
	MaxQueries              int      `yaml:"max_queries" json:"max_queries,omitempty"`
	MaxSubscriptions        int      `yaml:"max_subscriptions" json:"max_subscriptions,omitempty"`

	SensitiveIPv4 []uint16 `yaml:"sensitive_options_ipv4" json:"sensitive_options_ipv4,omitempty" null:"list codes, or write []"`
}

// Restricted limits a requestor to the leases that match one of the lists. If all lists are empty, the requestor sees only the leases that were
// relayed through its own source address.
type Restricted struct {
	Links     []netip.Prefix `yaml:"links" json:"links,omitempty"`         // matches links that have a prefix inside one of these
	RelayIDs  []string       `yaml:"relay_ids" json:"relay_ids,omitempty"` // in hex
	Addresses []netip.Addr   `yaml:"addresses" json:"addresses,omitempty"` // matches a relay's link-address or source (the next relay's peer-address)
}

// seenStanzas records the prefixes and names of the stanzas checked so far, to find duplicates.
type seenStanzas struct {
	tls      TLSMode
	prefixes map[netip.Prefix]string // for each prefix, the key of its stanza
	names    map[string]string
}

func (c *checker) checkRequestor(key string, r *Requestor, seen *seenStanzas) {
	if len(r.Prefixes) == 0 && len(r.Names) == 0 {
		c.errorf(key+".prefixes", "is empty: set the source prefixes of the requestor, or the names in its certificate (names)")
	}
	for i, p := range r.Prefixes {
		c.checkPrefix(fmt.Sprintf("%s.prefixes[%d]", key, i), key, p, seen)
	}
	for i, n := range r.Names {
		c.checkCertificateName(fmt.Sprintf("%s.names[%d]", key, i), key, n, seen)
	}
	c.warnIfNeverMatched(key, r, seen.tls)
	for i, t := range r.QueryTypes {
		if _, ok := queryTypes()[t]; !ok {
			c.errorf(fmt.Sprintf("%s.query_types[%d]", key, i), "%q, want address, client-id, relay-id, link-address or remote-id, or for DHCPv4 also mac or all", t)
		}
	}
	c.checkRelayData(key+".relay_data", r.RelayData, true)
	for _, s := range [][2]string{{"relayed", r.Relayed}, {"active", r.Active}} {
		if s[1] != "" && s[1] != Allow && s[1] != Refuse {
			c.errorf(key+"."+s[0], "%q, want %s or %s", s[1], Allow, Refuse)
		}
	}
	c.checkOptionsIPv4(key+".sensitive_options_ipv4", r.SensitiveIPv4)
	if r.MaxConnections < 0 || r.MaxQueries < 0 || r.MaxQueriesPerConnection < 0 || r.MaxSubscriptions < 0 {
		c.errorf(key, "limits must be 0 (as for all) or more")
	}
	c.checkRestricted(key+".restricted", r)
}

// The values of Requestor.Relayed and Requestor.Active.
const (
	Allow  = "allow"
	Refuse = "refuse"
)

func (c *checker) checkPrefix(key, stanza string, p netip.Prefix, seen *seenStanzas) {
	if !p.IsValid() {
		c.errorf(key, "is empty: want a prefix")
		return
	}
	if p.Masked() != p {
		c.errorf(key, "%v has bits set after its length: did you mean %v?", p, p.Masked())
	}
	if other, dup := seen.prefixes[p]; dup {
		c.errorf(key, "%v is already in %s", p, other)
	}
	seen.prefixes[p] = stanza
}

// checkCertificateName checks one certificate name of a stanza. DNS names are compared without regard to case.
func (c *checker) checkCertificateName(key, stanza, name string, seen *seenStanzas) {
	switch {
	case name == "":
		c.errorf(key, "is empty")
	case strings.ContainsAny(name, " \t\r\n"):
		c.errorf(key, "%q contains spaces: want a DNS name, a URI or an address exactly as in the certificate", name)
	}
	same := certificate.Fold(name)
	if other, dup := seen.names[same]; dup {
		c.errorf(key, "%q is already in %s", name, other)
	}
	seen.names[same] = stanza
}

// warnIfNeverMatched warns of a stanza, or a part of one, that can never match a query.
func (c *checker) warnIfNeverMatched(key string, r *Requestor, mode TLSMode) {
	if len(r.Names) == 0 {
		return
	}
	onlyNames := len(r.Prefixes) == 0
	switch {
	case mode == TLSOff && onlyNames:
		c.warnf(key+".names", "no query can match this requestor: tls.mode is off, so requestors show no certificate, and it has no prefixes")
	case mode == TLSOff:
		c.warnf(key+".names", "have no effect: tls.mode is off, so requestors show no certificate")
	case onlyNames && r.Relayed == Allow:
		c.warnf(key+".relayed", "has no effect: requestors show no certificate over UDP, and there are no prefixes")
	}
}

// isInFile reports whether a key is written in the file, even without a value.
func (c *checker) isInFile(key string) bool {
	_, ok := c.lines[key]
	return ok
}

// checkRestricted checks the restriction of a requestor's stanza.
func (c *checker) checkRestricted(key string, r *Requestor) {
	x := r.Restricted
	if x == nil {
		return
	}
	if len(x.Links)+len(x.RelayIDs)+len(x.Addresses) == 0 && (x.Links != nil || x.RelayIDs != nil || x.Addresses != nil) {
		c.unclearf(c.line(key), key, "has only empty lists, which shows the leases that the requestor has relayed itself: fill one, or write {} if you mean that")
	}
	for i, id := range x.RelayIDs {
		if b, err := typed.ID(id); err != nil || len(b) == 0 || len(b) > 130 {
			c.errorf(fmt.Sprintf("%s.relay_ids[%d]", key, i), "%q, want 1 to 130 octets in hex, or text:ID", id)
		} else if _, err := binding.ParseHex(id); err != nil { // store the id as hex, which older nodes can also read
			x.RelayIDs[i] = hex.EncodeToString(b)
		}
	}
}
