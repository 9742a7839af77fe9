package keaconfig

import (
	"cmp"
	"errors"
	"fmt"
	"math"
	"net/netip"
	"path/filepath"
	"slices"
	"strings"

	"github.com/cespare/xxhash/v2"

	"github.com/leasehold/leasehold/feed/kea/internal/scan"
)

// ErrOrphan is wrapped when Kea does not write the lease file that the source follows: what stands in it is of the past.
var ErrOrphan = errors.New("Kea does not write the lease file that the source follows")

// NoFile tells people what to do when Kea writes no lease file.
const NoFile = "leave out --leases (in a configuration: the key leases), and use --control"

// SubnetsElsewhere tells people what to do when the configuration file does not have all subnets.
const SubnetsElsewhere = `links may be missing, because Kea has subnets in a database ("config-control" in its configuration), and only Kea can tell them: ` +
	"use --control (in a configuration: the key control), and allow the command config-get"

// Database is what a configuration says of where Kea keeps its leases. Its zero value says nothing.
type Database struct {
	Known    bool   // whether there is a configuration
	Kind     string // of lease-database: memfile, mysql, postgresql
	volatile bool   // a memfile that is in memory alone
	Name     string // of the memfile or the SQL database; empty: Kea's default
	host     string
	port     uint64
	folder   string // in which it is unless its name says it; empty: Kea's default

	family scan.Family

	Subnets bool // whether Kea also has subnets in a database, which only Kea can tell
}

// ReadDatabase reads where Kea keeps its leases from a configuration whose links could be read.
func ReadDatabase(flat *FlatConfig) (d Database) {
	r := scan.Reader{Src: flat.Text, Trailing: true, Octets: true}
	text := func(to *string) error {
		value, err := r.String()
		*to = string(value)
		return err
	}
	entry := func(key []byte) (err error) {
		switch string(key) {
		case "type":
			err = text(&d.Kind)
		case "name":
			err = text(&d.Name)
		case "host":
			err = text(&d.host)
		case "port":
			d.port, err = r.Unsigned(math.MaxUint16)
		case "persist":
			var persists bool
			persists, err = r.Boolean()
			d.volatile = !persists
		default:
			err = r.Skip()
		}
		return err
	}
	backends := func(key []byte) error {
		if string(key) != "config-databases" {
			return r.Skip()
		}
		return r.Array(func() error {
			d.Subnets = true
			return r.Skip()
		})
	}
	server := func(key []byte) error {
		switch string(key) {
		case "config-control":
			return r.Object(backends)
		case "lease-database":
			return r.Object(entry)
		case "data-directory":
			return text(&d.folder)
		}
		return r.Skip()
	}
	err := r.Object(func(key []byte) error {
		if string(key) != flat.Server().Spell("Dhcp6") {
			return r.Skip()
		}
		d.Known, d.family = true, flat.Server()
		return r.Object(server)
	})
	if err != nil {
		return Database{} // a value of another type than Kea takes
	}
	return d
}

// Follows is nil unless the lease file is none that Kea writes; then it wraps ErrOrphan.
func (d Database) Follows(leases string) error {
	switch other := d.Other(leases); {
	case d.SQL():
		return fmt.Errorf(`%w: its "lease-database" is of the type %s: %s`, ErrOrphan, d.Kind, NoFile)
	case d.volatile:
		return fmt.Errorf(`%w: its "lease-database" has "persist": false: set it to true, or %s`, ErrOrphan, NoFile)
	case other != "":
		return fmt.Errorf("%w: the source follows %s, but Kea writes %s (use that file)", ErrOrphan, leases, other)
	}
	return nil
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
	port := cmp.Or(d.port, map[string]uint64{"mysql": 3306, "postgresql": 5432}[d.Kind])
	return max(1, xxhash.Sum64String(fmt.Sprintf("%q %q %d %q", d.Kind, host, port, d.Name)))
}

// IsLocal reports whether a host means the machine of whoever connects to it: by loopback, or by a unix socket.
func IsLocal(host string) bool {
	if a, err := netip.ParseAddr(host); err == nil {
		return a.IsLoopback() || a.IsUnspecified()
	}
	return host == "" || host[0] == '/' || host[0] == '@' || strings.Contains(host, "localhost") // also ip6-localhost, localhost.localdomain
}

// Other is the file that Kea writes instead of the one that is to be followed; empty: it writes that one, or none, or it is not known.
func (d Database) Other(leases string) string {
	if !d.Known || leases == "" || d.SQL() || d.volatile {
		return ""
	}
	writes, told := d.file()
	switch base := filepath.Base(writes); {
	case sameFile(leases, writes):
	case !told && slices.ContainsFunc(builtFolders, func(folder string) bool { return sameFile(leases, filepath.Join(folder, base)) }):
	case d.MayWrite(leases) && !newer(writes, leases):
	case filepath.Base(leases) == base && Absent(filepath.Dir(writes)) && mounted(leases): // the agent is in a container, or on another machine
	default:
		return writes
	}
	return ""
}

// NamesFolder reports whether the configuration says in which folder Kea's lease file is. If not, it is where Kea was built to have it, or
// started (before 2.4.2 and 2.6.3), or where the variable KEA_DHCP_DATA_DIR says (since then).
func (d Database) NamesFolder() bool {
	_, told := d.file()
	return told
}

// MayWrite reports whether a file has the name of Kea's lease file, and the configuration leaves the folder open.
func (d Database) MayWrite(leases string) bool {
	writes, told := d.file()
	return !told && !d.SQL() && !d.volatile && filepath.Base(BehindLinks(leases)) == filepath.Base(writes)
}

// file is where Kea keeps its leases; told: it says the folder, too.
func (d Database) file() (path string, told bool) {
	name, folder := d.Name, d.folder
	name = cmp.Or(name, d.family.Spell(keaLeases6))
	if filepath.IsAbs(name) {
		return name, true
	}
	if folder != "" {
		return filepath.Join(folder, name), true
	}
	return filepath.Join(keaFolder, name), false
}

// builtFolders are the default folders of a Kea built from source, and of FreeBSD's.
var builtFolders = []string{"/usr/local/var/lib/kea", "/var/db/kea"}

const keaFolder = "/var/lib/kea"

const keaLeases6 = "kea-leases6.csv"
