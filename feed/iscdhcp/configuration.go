package iscdhcp

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"os"
	"reflect"
	"slices"
	"time"

	"github.com/leasehold/leasehold/feed"
	"github.com/leasehold/leasehold/feed/internal/filewatch"
	"github.com/leasehold/leasehold/feed/internal/serverconf"
	"github.com/leasehold/leasehold/fsm/binding"
	ingestv1 "github.com/leasehold/leasehold/proto/ingest/v1"
)

// The delays until a configuration is read again although it has not changed.
const (
	configRetry = 2 * time.Second // after an error in reading it
	// nameRetry applies if a part of the configuration could not be read. It also applies if fixed-address has a host name, whose address may change.
	nameRetry = time.Minute
)

// ErrOrphan is wrapped when dhcpd does not write the lease file that the source follows.
var ErrOrphan = errors.New("dhcpd does not write the lease file that the source follows")

// CheckLeases returns an error that wraps ErrOrphan if dhcpd's configuration names another lease file. Any other error means that the
// configuration cannot be read.
func CheckLeases(leases, config string) error {
	c, err := readConfig(config)
	if err != nil {
		return err
	}
	return orphanError(leases, c.otherFile(leases, c.onlyFamily()))
}

// otherFile returns the lease file that the configuration names for a family, if that file differs from the path in leases. Otherwise it returns "".
func (c *configReader) otherFile(leases string, family ingestv1.Family) string {
	if c == nil || family == 0 {
		return ""
	}
	named := c.leases
	if family == ipv6 {
		named = cmp.Or(c.leases6, named)
	}
	if named == "" || serverconf.SameLeaseFile(leases, named) {
		return ""
	}
	return named
}

func orphanError(leases, other string) error {
	if other == "" {
		return nil
	}
	return fmt.Errorf("%w: the source follows %s, but dhcpd's configuration names %s (use that file; if dhcpd runs with -lf, correct the configuration)",
		ErrOrphan, leases, other)
}

// checkOrphan returns an error if dhcpd writes another lease file than the source's. dhcpd's option -lf overrides its configuration, so the
// configured path may be wrong. The source's file is therefore accepted if it is newer than the configured file. If the configured file does
// not exist, the source's file must have been written after the source was created.
func (f *follower) checkOrphan() error {
	s, c := f.source, &f.config
	// If the configuration has named another lease file, keep that result while a part cannot be read. The setting may be in the unread part.
	if c.read != nil && (len(c.read.unread) == 0 || c.other == "") {
		c.other = c.read.otherFile(s.config.Leases, cmp.Or(s.familyNow(), c.read.onlyFamily()))
		c.namedOwn = c.namedOwn || c.other == ""
	}
	other := c.other
	if other == "" {
		return nil
	}
	since := s.created
	if info, err := os.Stat(other); err == nil {
		since = info.ModTime()
	} else if c.namedOwn && !errors.Is(err, os.ErrNotExist) { // the agent would not see dhcpd begin to write there
		return orphanError(s.config.Leases, other)
	}
	if info, err := os.Stat(s.config.Leases); err == nil && info.Size() > 0 && info.ModTime().After(since) {
		return nil
	}
	return orphanError(s.config.Leases, other)
}

// configuration is the part of dhcpd's configuration that a follower uses.
type configuration struct {
	read   *configReader   // the parsed configuration; nil if none is configured, or if it cannot be read
	family ingestv1.Family // the family for which the configuration was read
	files  *filewatch.Files
	again  time.Time // when to read the configuration again even if it is unchanged; zero means only after a change

	other    string // the result of otherFile for the last configuration that could be read
	namedOwn bool   // other was empty at some time

	sent []binding.Link // the links that the cluster has
}

// checkConfig reads dhcpd's configuration if it may have changed. A resync becomes due if the server's name, the links or the sub-options have
// changed, or if the longest lease time has grown.
func (f *follower) checkConfig(ctx context.Context) {
	s, c := f.source, &f.config
	if s.config.Config == "" {
		return
	}
	unchanged := c.files != nil && c.family == s.familyNow() && !c.files.Changed()
	if unchanged && (c.again.IsZero() || time.Now().Before(c.again)) {
		return
	}
	var err error
	longest := c.read.longestLease()
	c.family, c.files, c.again = s.familyNow(), &filewatch.Files{}, time.Time{}
	c.read, err = readConfigOf(s.config.Config, c.family, s.config.Variables, c.files)
	if err != nil {
		s.setProblem(confFile, fmt.Errorf("links are not updated, because dhcpd's configuration cannot be read: %w", err))
		c.again = time.Now().Add(configRetry)
		return
	}
	s.setProblem(confFile, c.read.unreadError())
	s.setProblem(noRelayData, c.read.noRelayData)
	name := c.read.nameServer()
	if before := s.name.Swap(&name); before == nil || *before != name {
		f.resyncDue = true
	}
	s.setProblem(hostNames, s.names.resolve(ctx, c.read.v4.names))
	if len(c.read.v4.names) > 0 || len(c.read.unread) > 0 {
		c.again = time.Now().Add(nameRetry)
	}
	before := maps.Clone(s.subOptions)
	maps.Copy(s.subOptions, c.read.subOptions) // the file keeps an old name until dhcpd is restarted
	if links, _ := f.links(); !reflect.DeepEqual(links, c.sent) || !maps.Equal(before, s.subOptions) || c.read.longestLease() > longest {
		f.resyncDue, f.linksSent = true, false
	}
}

// links returns the source's links. It also updates the source's problems about fixed hosts and about skipped parts of the configuration. The result "known"
// is false if the list may be incomplete.
func (f *follower) links() (links []binding.Link, known bool) {
	s, read := f.source, f.config.read
	var fixed fixedHosts
	if read != nil {
		fixed = read.fixed
	}
	fixed.ipv4, fixed.hosts = fixed.ipv4 || s.IPv4(), fixed.hosts+len(f.hosts)
	s.setProblem(fixedHost, fixed.notice())
	if read == nil {
		if s.config.Config != "" {
			return nil, false
		}
		return s.config.Links, len(s.config.Links) > 0
	}
	links, skipped := read.links, read.skipped
	if read.family == ipv4 {
		subnets := read.v4.Subnets
		subnets.Fixed, subnets.Skipped = slices.Concat(subnets.Fixed, s.names.addresses(), f.hosts.addresses()), slices.Clip(read.v4.unusable)
		links = subnets.Links()
		skipped = subnets.Skipped
	}
	s.setProblem(skippedParts, serverconf.Summarize(skipped))
	return slices.Concat(s.config.Links, links), len(read.unread) == 0
}

// beginResync begins a resync, with the source's links.
func (f *follower) beginResync(ctx context.Context, st feed.Statement) error {
	var links []binding.Link
	links, st.Links = f.links()
	st.LongestLease = f.config.read.longestLease()
	st.Lost = f.source.loss.DecideLost(false)
	if err := f.sink.BeginResync(ctx, st); err != nil {
		return f.keepSinkError(err)
	}
	f.config.sent, f.linksSent = nil, true
	return f.sendLinks(ctx, links)
}

// sendLinks sends the links that are new or have changed since they were last sent.
func (f *follower) sendLinks(ctx context.Context, links []binding.Link) error {
	for i, sent := 0, f.config.sent; i < len(links); i++ {
		if i < len(sent) && reflect.DeepEqual(&sent[i], &links[i]) {
			continue
		}
		if err := f.sink.Change(ctx, feed.DefineLink(&links[i])); err != nil {
			return f.keepSinkError(err)
		}
	}
	f.config.sent, f.hostsChanged = links, false
	return nil
}

// announce sends only the begin of a resync, with the links, when the lease file of a dhcpd -4 cannot be read. The cluster then knows the subnets whose
// leases are missing. err is the error from reading the file.
func (f *follower) announce(ctx context.Context, err error) {
	read := f.config.read
	if f.linksSent || f.hasResynced || !f.source.problems.Has(leaseFile) {
		return
	}
	if isIPv4 := !errors.Is(err, errIPv6) && read != nil && read.onlyFamily() == ipv4; !isIPv4 {
		return
	}
	if f.beginResync(ctx, feed.Statement{Family: ipv4}) == nil {
		f.sinkErr = f.sink.Flush(ctx)
	}
}
