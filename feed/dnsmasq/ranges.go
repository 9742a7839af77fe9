package dnsmasq

import (
	"errors"
	"fmt"
	"net"
	"net/netip"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/leasehold/leasehold/feed/internal/filewatch"
	"github.com/leasehold/leasehold/feed/internal/serverconf"
	"github.com/leasehold/leasehold/feed/text"
	"github.com/leasehold/leasehold/fsm/binding"
)

// maxConfig is the maximum size of a configuration file, in octets.
const maxConfig = 64 << 20

var errScript = errors.New("conf-script: the agent runs no script")

// ReadConfig reads the IPv4 links from the dhcp-range lines of dnsmasq's configuration, including the files that conf-file and conf-dir name.
// Each subnet is one link, labelled "subnet PREFIX", with the ranges as its pools. The path may be a folder, as for conf-dir.
//
// A range without a netmask is treated as in dnsmasq. If the range is in the subnet of a local interface, that subnet is used. Otherwise the
// classful network of the range is used.
func ReadConfig(path string) ([]binding.Link, error) {
	r, err := readConfig(path)
	if err != nil {
		return nil, err
	}
	return r.links, nil
}

// CheckConfig returns the warnings that a Source would report about dnsmasq's configuration. It returns an error if no link can be read.
func CheckConfig(path string) (warnings []error, err error) {
	r, err := readConfig(path)
	if err != nil || r.skippedError() == nil {
		return nil, err
	}
	return []error{r.skippedError()}, nil
}

// readConfig is like ReadConfig, but returns everything that it has found, even after an error.
func readConfig(path string) (*configReader, error) {
	r := &configReader{read: map[string]bool{}}
	read := r.file
	if info, err := os.Stat(path); err == nil && info.IsDir() {
		read = func(path string) error { return r.folder(path, nil) }
	}
	if err := read(path); err != nil {
		return r, fmt.Errorf("read dnsmasq's configuration: %w", err)
	}
	if r.links = r.Links(); len(r.links) == 0 && len(r.unread) > 0 { // the ranges may be in the part that could not be read
		return r, r.unread[0]
	}
	if len(r.unread) > 0 {
		r.longest = 0 // 0 means unknown: the unread part may allow longer leases
	}
	if len(r.links) == 0 {
		return r, fmt.Errorf("%s has no dhcp-range of IPv4 (if dnsmasq is started with --conf-dir, name that folder)", path)
	}
	return r, nil
}

// skippedError returns an error that names the parts of the configuration that are not in use, and the effect. It returns nil if there are none.
func (r *configReader) skippedError() error {
	if len(r.unread) == 0 {
		return serverconf.Summarize(r.Skipped)
	}
	return fmt.Errorf("a part of dnsmasq's configuration cannot be read, so its subnets are missing, and no link is removed: %w",
		serverconf.Summarize(slices.Concat(r.unread, r.Skipped)))
}

type configReader struct {
	serverconf.Subnets
	links  []binding.Link
	unread []error         // one error for each included part that could not be read
	read   map[string]bool // the paths that were already read; like dnsmasq, the reader reads each file only once
	files  filewatch.Files

	leases   string // the value of dhcp-leasefile; empty if it is not set
	readOnly bool   // whether leasefile-ro is set
	longest  uint32 // the longest finite lease time in seconds, for feed.Statement.LongestLease
}

func (r *configReader) file(path string) error {
	if r.read[path] {
		return nil
	}
	if r.read[path] = true; len(r.read) > serverconf.MaxIncludes {
		return fmt.Errorf("%w: more than %d files", ErrLarge, serverconf.MaxIncludes)
	}
	r.files.Add(path)
	content, err := text.ReadFile(path, maxConfig)
	if err != nil {
		return err
	}
	for line := range strings.Lines(string(content)) {
		line, _, _ = strings.Cut(strings.ReplaceAll(line, "\t", " "), " #")
		key, value, _ := strings.Cut(line, "=")
		values := strings.Split(value, ",")
		for i := range values {
			values[i] = strings.Trim(values[i], "\" \r\n")
		}
		switch strings.TrimSpace(key) {
		case "dhcp-range":
			r.dhcpRange(values)
		case "dhcp-host":
			r.recordLeaseTime(values)
		case "dhcp-leasefile":
			r.leases = strings.Trim(value, "\" \r\n")
		case "leasefile-ro":
			r.readOnly = true
		case "conf-file":
			err = r.include(values[0], path, r.file)
		case "conf-script":
			err = errScript
		case "conf-dir":
			err = r.include(values[0], path, func(folder string) error { return r.folder(folder, values[1:]) })
		}
		if err != nil {
			r.unread, err = append(r.unread, fmt.Errorf("%s: %w", path, err)), nil
		}
	}
	return nil
}

func (r *configReader) include(name, from string, read func(string) error) error {
	if name == "" {
		return nil
	}
	path, err := serverconf.FindInclude(name, from)
	if err != nil {
		return fmt.Errorf("include %w", err)
	}
	return read(path)
}

// folder reads the files of a conf-dir. A suffix that begins with * selects files; any other suffix excludes files.
func (r *configReader) folder(path string, endings []string) error {
	r.files.Add(path)
	entries, err := os.ReadDir(path)
	if err != nil {
		return err
	}
	selects := slices.ContainsFunc(endings, func(e string) bool { return strings.HasPrefix(e, "*") })
	for _, entry := range entries {
		name := entry.Name()
		has := func(star bool) bool {
			return slices.ContainsFunc(endings, func(e string) bool {
				ending, starred := strings.CutPrefix(e, "*")
				return starred == star && e != "" && strings.HasSuffix(name, ending)
			})
		}
		hiddenOrBackup := name[0] == '.' || name[0] == '#' || strings.HasSuffix(name, "~") || strings.Contains(name, ".dpkg-")
		excluded := has(false) || selects && !has(true)
		if entry.IsDir() || hiddenOrBackup || excluded {
			continue
		}
		if err := r.file(filepath.Join(path, name)); err != nil {
			r.unread = append(r.unread, err)
		}
	}
	return nil
}

// dhcpRange parses the values of a dhcp-range line: [tag:…,][set:…,]start[,end|mode][,netmask[,broadcast]][,lease time].
func (r *configReader) dhcpRange(values []string) {
	i := slices.IndexFunc(values, isIPv4)
	if i < 0 || slices.Contains(values, "proxy") { // an IPv6 range, or another server gives the addresses
		return
	}
	if !r.recordLeaseTime(values[i:]) {
		r.longest = max(r.longest, defaultLeaseTime)
	}
	name := ""
	for _, v := range values[:i] {
		if tag, sets := strings.CutPrefix(v, "set:"); sets || !strings.Contains(v, ":") { // "set:" may be left out
			name = tag
		}
	}
	values = append(values[i:], "", "")
	first := netip.MustParseAddr(values[0])
	if last, err := netip.ParseAddr(values[1]); err == nil && last.Is4() {
		if last.Less(first) {
			first, last = last, first
		}
		r.Ranges = append(r.Ranges, serverconf.Range{First: first, Last: last})
	}
	mask, _ := netip.ParseAddr(values[2])
	bits, of := net.IPMask(mask.AsSlice()).Size()
	if of != 32 {
		bits, _ = impliedMask(first.AsSlice()).Size()
	}
	r.Add(netip.PrefixFrom(first, bits).Masked(), name, "")
}

// dnsmasq's lease times for IPv4, in seconds.
const (
	defaultLeaseTime  = 3600
	shortestLeaseTime = 120
)

var (
	leaseTimeForm = regexp.MustCompile(`^(\d+)([smhdw]?)$`)
	timeUnits     = map[string]uint64{"": 1, "s": 1, "m": 60, "h": 3600, "d": 86400, "w": 7 * 86400}
)

// recordLeaseTime looks for a lease time in the values of a configuration line, and updates r.longest. It reports whether the line has a lease time.
func (r *configReader) recordLeaseTime(values []string) bool {
	for _, v := range values {
		if m := leaseTimeForm.FindStringSubmatch(strings.ToLower(v)); m != nil {
			n, _ := strconv.ParseUint(m[1], 10, 32) // too large a number gives the largest, which is infinity
			if n *= timeUnits[m[2]]; n < uint64(binding.Infinity) {
				r.longest = max(r.longest, uint32(n), shortestLeaseTime)
			}
			return true
		}
	}
	return slices.Contains(values, "infinite")
}

func impliedMask(ip net.IP) net.IPMask {
	own, _ := net.InterfaceAddrs() // after an error, the classful network is used
	for _, a := range own {
		if network, ok := a.(*net.IPNet); ok && network.Contains(ip) {
			return network.Mask[len(network.Mask)-net.IPv4len:]
		}
	}
	return ip.DefaultMask()
}
