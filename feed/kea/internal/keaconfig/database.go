package keaconfig

import (
	"cmp"
	"errors"
	"fmt"
	"math"
	"net"
	"net/netip"
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	"github.com/cespare/xxhash/v2"

	"github.com/leasehold/leasehold/feed/kea/internal/scan"
)

// ErrOrphan is wrapped when Kea does not write the lease file that the source follows. Such a file is out of date.
var ErrOrphan = errors.New("Kea does not write the lease file that the source follows")

// NoFile is the advice for a Kea that writes no lease file.
const NoFile = "leave out --leases (in a configuration: the key leases), and use --control"

// SubnetsElsewhere is the advice for a configuration file that does not have all subnets.
const SubnetsElsewhere = `links may be missing, because Kea has subnets in a database ("config-control" in its configuration), and only Kea can tell them: ` +
	"use --control (in a configuration: the key control), and allow the command config-get"

// Database is what a configuration says of where Kea keeps its leases. Its zero value says nothing.
type Database struct {
	Known    bool   // whether there is a configuration
	Kind     string // of lease-database: memfile, mysql, postgresql
	volatile bool   // Kea keeps its leases only in memory (a memfile with "persist": false)
	Name     string // of the memfile or the SQL database; empty: Kea's default
	host     string
	port     uint64
	folder   string // the memfile's folder, used unless Name is absolute; empty for Kea's default folder

	family scan.Family

	Subnets bool // whether Kea also has subnets in a database, which only config-get returns
}

// ReadDatabase reads where Kea keeps its leases from a configuration whose links could be read.
func ReadDatabase(flat *FlatConfig) (d Database) {
	r, persists := &scan.Reader{Src: flat.Text, Trailing: true, Octets: true}, true
	port := func() (uint64, error) { return r.Unsigned(math.MaxUint16) }
	leaseDatabase := scan.Members{"type": textInto(r, &d.Kind), "name": textInto(r, &d.Name), "host": textInto(r, &d.host), "port": into(&d.port, port),
		"persist": into(&persists, r.Boolean)}
	configDatabase := func() error {
		d.Subnets = true
		return r.Skip()
	}
	server := scan.Members{
		"config-control": func() error {
			return r.Members(scan.Members{"config-databases": func() error { return r.Array(configDatabase) }})
		},
		"lease-database": func() error { return r.Members(leaseDatabase) },
		"data-directory": textInto(r, &d.folder),
	}
	err := r.Members(scan.Members{flat.Server().Spell("Dhcp6"): func() error {
		d.Known, d.family = true, flat.Server()
		return r.Members(server)
	}})
	if d.volatile = !persists; err != nil {
		return Database{} // a value has a type that Kea would refuse
	}
	return d
}

// CheckFile returns an error that wraps ErrOrphan if Kea does not write the given lease file.
func (d Database) CheckFile(leases string) error {
	switch other := d.OtherFile(leases); {
	case d.SQL():
		return fmt.Errorf(`%w: its "lease-database" is of the type %s: leave out --leases (in a configuration: the key leases), and use --database or --control`,
			ErrOrphan, d.Kind)
	case d.volatile:
		return fmt.Errorf(`%w: its "lease-database" has "persist": false: set it to true, or %s`, ErrOrphan, NoFile)
	case other != "":
		return fmt.Errorf("%w: the source follows %s, but Kea writes %s (use that file)", ErrOrphan, leases, other)
	}
	return nil
}

// CheckSQL returns an error if Kea does not keep its leases in an SQL database of this kind and name. It does not compare the hosts, because Kea
// may reach the same server by another address.
func (d Database) CheckSQL(kind, name string) error {
	const orphan = `Kea does not use the database that the source reads: its "lease-database"`
	switch {
	case !d.Known:
	case !d.SQL():
		return errors.New(orphan + " is a memfile: use --leases (in a configuration: the key leases) instead of --database")
	case d.Kind != kind || d.Name != name:
		return fmt.Errorf("%s is the %s database %q, but the URL names the %s database %q", orphan, d.Kind, d.Name, kind, name)
	}
	return nil
}

// CompareHosts returns a warning if Kea's SQL database is at none of the hosts, which are separated by commas and may have ports; else "".
func (d Database) CompareHosts(hosts string) string {
	own := d.Address()
	for address := range strings.SplitSeq(hosts, ",") {
		host, port, err := net.SplitHostPort(address)
		if err != nil {
			host, port = strings.Trim(address, "[]"), strconv.FormatUint(d.defaultPort(), 10)
		}
		if !d.SQL() || strings.HasSuffix(own, ":"+port) && (strings.EqualFold(host, d.host) || IsLocal(host) && IsLocal(d.host)) {
			return ""
		}
	}
	return fmt.Sprintf("Kea's configuration has its database at %s, but the URL has %s. That is right only if both lead to the same data", own, hosts)
}

// Address returns the host and the port of Kea's SQL database.
func (d Database) Address() string {
	return net.JoinHostPort(cmp.Or(d.host, "localhost"), strconv.FormatUint(cmp.Or(d.port, d.defaultPort()), 10))
}

func (d Database) defaultPort() uint64 {
	return map[string]uint64{"mysql": 3306, "postgresql": 5432}[d.Kind]
}

// SQL reports whether Kea keeps its leases in an SQL database.
func (d Database) SQL() bool { return d.Kind != "" && d.Kind != "memfile" }

// Identify returns the number of an SQL database for feed.Proof.Database, and 0 for a lease file. machine identifies Kea's own machine.
func (d Database) Identify(machine string) uint64 {
	if !d.SQL() {
		return 0
	}
	host := strings.ToLower(cmp.Or(d.host, "localhost"))
	if IsLocal(host) {
		host += " at " + machine
	}
	port := cmp.Or(d.port, d.defaultPort())
	return max(1, xxhash.Sum64String(fmt.Sprintf("%q %q %d %q", d.Kind, host, port, d.Name)))
}

// IsLocal reports whether a host name means the local machine: by loopback, or by a unix socket.
func IsLocal(host string) bool {
	if a, err := netip.ParseAddr(host); err == nil {
		return a.IsLoopback() || a.IsUnspecified()
	}
	return host == "" || host[0] == '/' || host[0] == '@' || strings.Contains(host, "localhost") // also ip6-localhost, localhost.localdomain
}

// OtherFile returns the file that Kea writes instead of the given one; empty: Kea writes that one or none, or it is not known.
func (d Database) OtherFile(leases string) string {
	if !d.Known || leases == "" || d.SQL() || d.volatile {
		return ""
	}
	writes, hasFolder := d.file()
	switch base := filepath.Base(writes); {
	case sameFile(leases, writes):
	case !hasFolder && slices.ContainsFunc(builtFolders, func(folder string) bool { return sameFile(leases, filepath.Join(folder, base)) }):
	case d.MayWrite(leases) && !isNewer(writes, leases):
	case filepath.Base(leases) == base && Absent(filepath.Dir(writes)) && isMounted(leases): // the agent is in a container, or on another machine
	default:
		return writes
	}
	return ""
}

// NamesFolder reports whether the configuration says in which folder Kea's lease file is. If not, it is where Kea was built to have it, or
// started (before 2.4.2 and 2.6.3), or where the variable KEA_DHCP_DATA_DIR says (since then).
func (d Database) NamesFolder() bool {
	_, hasFolder := d.file()
	return hasFolder
}

// MayWrite reports whether a file has the name of Kea's lease file, and the configuration leaves the folder open.
func (d Database) MayWrite(leases string) bool {
	writes, hasFolder := d.file()
	return !hasFolder && !d.SQL() && !d.volatile && filepath.Base(BehindLinks(leases)) == filepath.Base(writes)
}

// file returns the path of Kea's lease file, and whether the configuration names its folder.
func (d Database) file() (path string, hasFolder bool) {
	name := cmp.Or(d.Name, d.family.Spell("kea-leases6.csv"))
	if filepath.IsAbs(name) {
		return name, true
	}
	return filepath.Join(cmp.Or(d.folder, "/var/lib/kea"), name), d.folder != ""
}

// builtFolders are the default folders of a Kea built from source, and of FreeBSD's.
var builtFolders = []string{"/usr/local/var/lib/kea", "/var/db/kea"}
