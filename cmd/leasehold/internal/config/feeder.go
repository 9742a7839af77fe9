package config

import (
	"fmt"
	"os"
	"time"

	"github.com/leasehold/leasehold/feed/kea"
)

// Feeder is the configuration of an agent, which sends the leases of DHCP servers to a cluster. feederreference.yaml explains each key.
type Feeder struct {
	Cluster []string `yaml:"cluster"` // gRPC addresses of nodes, as host:port; they are tried in order
	TLS     Identity `yaml:"tls"`     // the agent's client certificate; without it, the agent connects without TLS
	// Instance distinguishes the agents that share a source. The default is the DHCP server's name in its HA pair, or else the host name.
	Instance string     `yaml:"instance"`
	HTTP     FeederHTTP `yaml:"http"` // serves /livez, /readyz and /metrics; an empty address turns the listener off
	Log      Log        `yaml:"log"`
	Sources  []Source   `yaml:"sources"`
}

// FeederHTTP configures an agent's listener, which has neither TLS nor authentication.
type FeederHTTP struct {
	Listen   string `yaml:"listen"`
	Pprof    bool   `yaml:"pprof"`    // also serve Go's profiles at /debug/pprof/
	Insecure bool   `yaml:"insecure"` // allows Pprof on an address that is not loopback
}

// Source is a DHCP server, or a pair of servers that share their leases, under one name. Exactly one of the pointer fields is set.
type Source struct {
	Name     string    `yaml:"name"`
	Kea      *Kea      `yaml:"kea"`
	ISC      *ISC      `yaml:"isc_dhcp"`
	Dnsmasq  *Dnsmasq  `yaml:"dnsmasq"`
	Upstream *Upstream `yaml:"upstream"`
}

// Kea configures how the agent gets the leases of ISC Kea. At least one of Leases, Database, Control and Push must be set.
type Kea struct {
	Leases  string  `yaml:"leases" file:"server"` // Kea's lease file, which the agent follows
	Config  string  `yaml:"config" file:"server"` // Kea's configuration file; without Control, the links come from its subnets
	Control Control `yaml:"control"`              // Kea's command API
	Push    Push    `yaml:"push"`                 // the listener to which Kea's HA hook sends lease changes
	// IPv4 selects Kea's DHCPv4 server. It is needed only if one Kea control agent serves both DHCPv4 and DHCPv6, and neither Leases nor Config
	// shows the address family; and with Database alone.
	IPv4 bool `yaml:"ipv4"`

	Resync time.Duration `yaml:"resync" range:"0|1s,168h"` // the time between resyncs; 0 selects the default
	Page   int           `yaml:"page" range:"0|1,10000"`   // the number of leases requested with one command; 0 selects the default

	Database Database `yaml:"database"` // Kea's SQL database, whose log the agent follows in place of a lease file
}

// Database has the address and the credentials of Kea's SQL database.
type Database struct {
	URL          string    `yaml:"url"` // postgres://… or mysql://…; if empty, no database is read
	PasswordFile string    `yaml:"password_file" file:"password"`
	Publication  string    `yaml:"publication"` // of PostgreSQL; the default is leasehold
	TLS          ClientTLS `yaml:"tls"`
	Insecure     bool      `yaml:"insecure"` // allows connecting to a non-loopback server without checking its certificate
}

// Convert returns the same settings for package kea.
func (d *Database) Convert() kea.DatabaseConfig {
	return kea.DatabaseConfig{URL: d.URL, PasswordFile: d.PasswordFile, Publication: d.Publication, Insecure: d.Insecure,
		CA: d.TLS.CA, Certificate: d.TLS.Certificate, Key: d.TLS.Key, ServerName: d.TLS.ServerName}
}

// Control has the address and the credentials of Kea's command API.
type Control struct {
	URL          string    `yaml:"url" file:"url"` // unix:/path, http://… or https://…; if empty, the API is not used
	User         string    `yaml:"user"`
	PasswordFile string    `yaml:"password_file" file:"password"`
	TLS          ClientTLS `yaml:"tls"`
	Insecure     bool      `yaml:"insecure"` // allows an http:// URL whose host is not loopback
}

// ClientTLS configures a TLS client: how it verifies the server, and which certificate it presents.
type ClientTLS struct {
	CA          string `yaml:"ca" file:"ca"` // PEM file with the trusted authorities; the default is the system's list
	Certificate string `yaml:"certificate" file:"certificate"`
	Key         string `yaml:"key" file:"key"`
	ServerName  string `yaml:"server_name"` // the name required in the server's certificate; the default is the host in its address
}

// Push configures the listener that acts as a backup peer of Kea's HA hook.
type Push struct {
	Listen       string    `yaml:"listen"` // host:port; if empty, there is no listener
	User         string    `yaml:"user"`   // the user for HTTP basic authentication; if empty, no password is required
	PasswordFile string    `yaml:"password_file" file:"password"`
	TLS          ServerTLS `yaml:"tls"`
	Early        bool      `yaml:"early"`    // answer Kea before the cluster has stored the change
	Insecure     bool      `yaml:"insecure"` // allows listening on a non-loopback address without a password or client certificates
}

// ServerTLS configures a TLS listener: the certificate that it presents, and how it verifies clients.
type ServerTLS struct {
	Certificate string `yaml:"certificate" file:"certificate"` // PEM file; if empty, the listener does not use TLS
	Key         string `yaml:"key" file:"key"`
	ClientCA    string `yaml:"client_ca" file:"ca"` // PEM file with the clients' authorities; if empty, clients need no certificate
}

// ISC names the files of ISC dhcpd that the agent reads.
type ISC struct {
	Leases string        `yaml:"leases" file:"server"`     // dhcpd6.leases or dhcpd.leases, which the agent follows
	Config string        `yaml:"config" file:"server"`     // dhcpd6.conf or dhcpd.conf; the links come from its subnets
	Resync time.Duration `yaml:"resync" range:"0|1s,168h"` // the time between resyncs; 0 selects the default
}

// Dnsmasq configures how the agent gets the leases of dnsmasq.
type Dnsmasq struct {
	Leases string `yaml:"leases" file:"server"` // dnsmasq's lease file
	// Socket is the path of the unix socket on which the agent receives lease events. dnsmasq's script sends them with `leasehold feed dnsmasq
	// event`. If Socket is empty, only the lease file is read.
	Socket string        `yaml:"socket" file:"write"`
	State  string        `yaml:"state" file:"write"`       // an optional file that keeps relay addresses across restarts of the agent
	Links  []Link        `yaml:"links"`                    // the IPv6 links; not allowed with IPv4
	IPv4   bool          `yaml:"ipv4"`                     // send the DHCPv4 leases instead of the DHCPv6 leases
	Config string        `yaml:"config" file:"read"`       // only with IPv4: dnsmasq's configuration file or folder, whose ranges become links
	Resync time.Duration `yaml:"resync" range:"0|1s,168h"` // the time between resyncs; 0 selects the default
}

// Link defines a link in the agent's configuration. It is for sources whose links the agent cannot read from the DHCP server.
type Link struct {
	Name     string   `yaml:"name"`
	Prefixes []string `yaml:"prefixes"`
	Relays   []string `yaml:"relays"` // the link-addresses of the link's relays, if they are outside Prefixes
	// AddressPools are the IPv6 addresses that the server leases, as ranges or prefixes. They serve only to show how full the link is.
	AddressPools []string `yaml:"address_pools"`
}

// Upstream configures a source whose leases the agent gets from another server by leasequery.
type Upstream struct {
	Servers []string  `yaml:"servers"` // host or host:port (the default port is 547); they are tried in order
	TLS     ClientTLS `yaml:"tls"`     // STARTTLS is used if a certificate is set
	// The next four lists are the queries, which are sent one after the other. For a link, the agent sends one query by link-address for each
	// prefix of the link.
	Links     []Link   `yaml:"links"`
	RelayIDs  []string `yaml:"relay_ids"`  // in hex
	RemoteIDs []string `yaml:"remote_ids"` // written as ENTERPRISE:HEX
	ClientIDs []string `yaml:"client_ids"` // in hex

	Active     bool          `yaml:"active"`                  // subscribe to changes (RFC 7653) between the bulk leasequeries
	Everything bool          `yaml:"everything"`              // with Active: use one subscription for all leases of the server
	Every      time.Duration `yaml:"every" range:"0|1s,168h"` // the time between rounds of bulk leasequeries; 0 selects the default
}

// DefaultResync is the default interval between the scheduled resyncs of a source. Other events can cause a resync earlier.
const DefaultResync = time.Hour

// DefaultFeeder returns an agent's default configuration, which an empty file also gives.
func DefaultFeeder() Feeder {
	return Feeder{Cluster: []string{"127.0.0.1:" + GRPCPort}, HTTP: FeederHTTP{Listen: "127.0.0.1:5474"}, Log: Log{Level: "info", Format: "text"}}
}

// LoadFeeder is like Load, for an agent's configuration file.
func LoadFeeder(file string, sets []string) (Feeder, []Problem, error) {
	data, err := readFile(file)
	if err != nil {
		return Feeder{}, nil, err
	}
	return ParseFeeder(file, data, sets)
}

// ParseFeeder is like LoadFeeder, but takes the file's content.
func ParseFeeder(file string, data []byte, sets []string) (Feeder, []Problem, error) {
	return parse(file, data, sets, DefaultFeeder(), (*checker).checkFeeder)
}

// Check validates an agent's configuration that was built from command-line flags, and makes the paths in it absolute. If the configuration is
// invalid, the error is an *Error.
func (f *Feeder) Check() (warnings []Problem, err error) {
	folder, err := os.Getwd()
	if err != nil {
		return nil, fmt.Errorf("find the folder that relative paths start from: %w", err)
	}
	c := checker{lines: map[string]int{}, folder: folder}
	if c.checkFeeder(f); len(c.errors) > 0 {
		return nil, &Error{File: "command line", Problems: c.errors}
	}
	return c.warnings, nil
}
