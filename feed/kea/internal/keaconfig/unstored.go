package keaconfig

import (
	"bytes"
	"cmp"
	"io"
	"os"

	"github.com/leasehold/leasehold/feed/kea/internal/scan"
)

// The results of FindUnstored. Releases before 3.0 refuse a "cache-threshold" of 0, but all take a "cache-max-age" of 0.
const (
	cacheHarm = `grants renewals from its cache ("cache-threshold") after a restart or reload, and does not store them, so leases that run out stay overdue for up to another lifetime `
	cacheSet  = "Kea " + cacheHarm + `(set "cache-max-age": 0 in its "Dhcp6", and remove that key from its subnets and shared networks)`
	cacheOf3  = "if this is Kea 3, it " + cacheHarm + `(set "cache-max-age": 0 in its "Dhcp6"; that changes nothing in older releases)`
	notKept   = `Kea forgets all leases at a restart or reload, while clients still use them (remove "persist": false from its "lease-database")`
)

// IsCache reports whether a warning that FindUnstored has returned is about Kea's lease cache.
func IsCache(unstored string) bool { return unstored == cacheSet || unstored == cacheOf3 }

// FindUnstored names a setting with which a client may hold more than Kea has stored, and how to correct it; empty: there is none. leases is the file
// that the source follows, if any. asked says that the text is from Kea itself, and so has all defaults.
//
// The cache does harm only with the lease file of DHCPv6: Kea takes each lease that it loads from there for one that was just renewed.
func FindUnstored(text *FlatConfig, d Database, leases string, asked bool) string {
	switch {
	case !d.Known || d.SQL():
		return ""
	case d.volatile:
		return notKept
	case d.family == scan.IPv4:
		return ""
	}
	server := readScopes(text)
	if d.Subnets && !asked {
		server.inner = append(server.inner, scope{subnet: true})
	}
	own, _ := d.file()
	switch {
	case server.caches(unset, unset):
		return cacheSet
	case !asked && server.caches(on, unset) && (bytes.Contains(text.Text, []byte(`"control-sockets"`)) || hasPoolID(cmp.Or(leases, own))):
		return cacheOf3
	}
	return ""
}

// hasPoolID reports whether a lease file has the column pool_id, which Kea 2.2 lacks. The column does not prove Kea 3: Kea 2.6 writes the same header,
// and its cache is off by default.
func hasPoolID(leases string) bool {
	if info, err := os.Stat(leases); err != nil || !info.Mode().IsRegular() {
		return false
	}
	f, err := os.Open(leases)
	if err != nil {
		return false
	}
	defer f.Close()
	begin, _ := io.ReadAll(io.LimitReader(f, 1024)) // the input that follows the file reports the error
	header, _, _ := bytes.Cut(begin, []byte("\n"))
	return bytes.Contains(header, []byte("pool_id"))
}

// caches reports whether any subnet in the scope uses the lease cache. The arguments are the limits that the scope inherits. A subnet uses the cache if
// at least one limit is on and neither limit is off.
func (s *scope) caches(threshold, maxAge setting) bool {
	threshold, maxAge = cmp.Or(s.threshold, threshold), cmp.Or(s.maxAge, maxAge)
	for i := range s.inner {
		if s.inner[i].caches(threshold, maxAge) {
			return true
		}
	}
	return s.subnet && threshold != off && maxAge != off && (threshold == on || maxAge == on)
}
