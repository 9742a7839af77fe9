package config

import (
	"net/netip"
	"net/url"
	"path/filepath"
	"strings"
)

func (c *checker) checkKea(key string, k *Kea) {
	journal := k.Leases != "" || k.Database.URL != ""
	if !journal && k.Control.URL == "" && k.Push.Listen == "" {
		c.errorf(key, "needs at least one of leases, database.url, control.url and push.listen")
	}
	if k.Push.Listen != "" && k.Control.URL == "" && !journal {
		c.warnf(key+".push", "push alone misses what Kea does not send (expiry, operators' commands, changes while the agent was down), "+
			"so no DHCPv4 address counts as free, and a lease whose renewal was missed ends: set leases, database.url or control.url too")
	}
	if !journal && k.Control.URL != "" && looksLikeDHCPv4(k) {
		c.warnf(key+".control", "without leases, a DHCPv4 agent must ask Kea before each answer \"no lease\": a fast scan, and with many leases "+
			"also a bulk query or a query by remote-id, may get no such answer. If Kea writes a lease file, set leases too; if it has an SQL database, database.url")
	}
	if k.Page > 1000 {
		c.warnf(key+".page", "Kea answers no clients while it prepares a page: use 100 to 250")
	}
	if _, given := c.lines[key+".control"]; given && k.Control == (Control{}) {
		c.warnf(key+".control", "has no url, and is not used: add url, or remove control")
	}
	c.checkDatabase(key+".database", k)
	c.checkControl(key+".control", &k.Control)
	c.checkPush(key+".push", &k.Push)
	if k.Push.Early && k.Control.URL == "" && !journal {
		c.errorf(key+".push.early", "needs leases, database or control, to recover the leases that a crashed agent has not sent")
	}
}

// checkDatabase never repeats the URL, which may have the password.
func (c *checker) checkDatabase(key string, k *Kea) {
	d := k.Database.Convert()
	switch err := d.Validate(); {
	case k.Database == Database{}:
		return
	case d.URL == "":
		c.errorf(key+".url", "is empty, but password_file, publication, tls and insecure need it")
	case err != nil:
		c.errorf(key+".url", "%v", err)
	case k.Leases != "":
		c.errorf(key, "Kea keeps its leases either in a file or in a database: remove leases or database")
	case d.HasPassword():
		c.warnf(key+".url", "has the password, which other users of this machine may see: put it into a file, and set password_file")
	}
	if k.Config == "" && k.Control.URL == "" {
		c.warnf(key, "without config or control.url the agent knows no subnets, and cannot check that Kea uses this database. It reads the leases "+
			"of DHCPv6, or with ipv4 those of DHCPv4")
	}
	c.checkClientTLS(key+".tls", &k.Database.TLS)
}

// looksLikeDHCPv4 reports whether the source sets ipv4, or uses the usual file or socket names of Kea's DHCPv4 server. This is a guess:
// only Kea knows the family for certain.
func looksLikeDHCPv4(k *Kea) bool {
	names := k.Control.URL + " " + k.Config
	return k.IPv4 || strings.Contains(names, "kea4") || strings.Contains(names, "dhcp4")
}

func (c *checker) checkControl(key string, k *Control) {
	local := filepath.IsAbs(k.URL) || strings.HasPrefix(k.URL, "unix:")
	u, err := url.Parse(k.URL)
	switch {
	case k.URL == "" && (k.User != "" || k.PasswordFile != "" || k.TLS != ClientTLS{}):
		c.errorf(key+".url", "is empty, but user, password_file and tls need it")
	case local && (k.User != "" || k.PasswordFile != "" || k.TLS != ClientTLS{}):
		c.errorf(key+".url", "%q is a local socket, where Kea uses neither password nor certificate: remove user, password_file and tls", k.URL)
	case k.URL == "" || filepath.IsAbs(k.URL):
	case err == nil && u.Scheme == "unix" && (u.Path == "" || u.Host != ""):
		c.errorf(key+".url", "%q: want unix:/path", k.URL)
	case err != nil || u.Scheme != "unix" && u.Scheme != "http" && u.Scheme != "https":
		c.errorf(key+".url", "%q: want unix:/path (or the path alone), http://host:port/ or https://host:port/", k.URL)
	case u.Scheme != "unix" && u.Host == "":
		c.errorf(key+".url", "%q: has no host", k.URL)
	case u.User != nil:
		c.errorf(key+".url", "contains a password: set user and password_file instead")
	case u.Scheme == "http" && k.TLS != ClientTLS{}:
		c.errorf(key+".url", "%q is not encrypted: tls needs https://", k.URL)
	case u.Scheme == "http" && !isLoopback(u.Hostname()) && !k.Insecure:
		c.errorf(key+".url", "%q is not on loopback, and others on the way could read and forge leases and commands: "+
			"use https:// (docs/kea-api.md); if the network is trusted, set control.insecure: true (as a flag: --insecure)", k.URL)
	}
	c.checkCredentials(key, k.User, k.PasswordFile)
	c.checkClientTLS(key+".tls", &k.TLS)
}

func (c *checker) checkCredentials(key, user, file string) {
	if (user == "") != (file == "") {
		c.errorf(key+".user", "user and password_file go together")
	}
}

func (c *checker) checkPush(key string, p *Push) {
	c.checkCredentials(key, p.User, p.PasswordFile)
	if (p.TLS.Certificate == "") != (p.TLS.Key == "") || (p.TLS.ClientCA != "" && p.TLS.Certificate == "") {
		c.errorf(key+".tls", "certificate and key go together, and client_ca needs both")
	}
	if p.Listen == "" {
		if *p != (Push{}) {
			c.errorf(key+".listen", "is empty, but user, password_file, tls, early and insecure need it")
		}
		return
	}
	if strings.HasSuffix(p.Listen, ":0") {
		c.errorf(key+".listen", "%q: set a port, which Kea needs to connect", p.Listen)
	}
	host, ok := c.checkHostPort(key+".listen", p.Listen)
	if ok && p.User == "" && p.TLS.ClientCA == "" && !isLoopback(host) && !p.Insecure {
		c.errorf(key+".listen", "any host that reaches %s could add and end leases: set push.user and push.password_file, or push.tls.client_ca "+
			"(docs/kea-api.md); if the network is trusted, set push.insecure: true (as a flag: --insecure)", p.Listen)
	}
}

func isLoopback(host string) bool {
	a, err := netip.ParseAddr(host)
	return host == "localhost" || err == nil && a.IsLoopback()
}
