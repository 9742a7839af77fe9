package dnsmasq

import (
	"cmp"
	"errors"
	"fmt"
	"reflect"
	"slices"
	"time"

	"github.com/leasehold/leasehold/feed/internal/serverconf"
	"github.com/leasehold/leasehold/fsm/binding"
)

// ErrOrphan is wrapped when dnsmasq does not write the lease file that the source follows.
var ErrOrphan = errors.New("dnsmasq does not write the lease file that the source follows")

// CheckLeases returns an error that wraps ErrOrphan if dnsmasq's configuration names another lease file, or has leasefile-ro. Any other error
// means that the configuration cannot be read.
func CheckLeases(leases, config string) error {
	r, err := readConfig(config)
	if orphan := r.checkLeasePath(leases); orphan != nil {
		return orphan
	}
	return err
}

// checkLeasePath returns an error that wraps ErrOrphan if dnsmasq does not write this lease file.
func (r *configReader) checkLeasePath(leases string) error {
	switch {
	case r.readOnly:
		return fmt.Errorf("%w: the source follows %s, but with leasefile-ro dnsmasq writes no lease file (remove that line)", ErrOrphan, leases)
	case r.leases != "" && !serverconf.SameLeaseFile(leases, r.leases):
		return fmt.Errorf("%w: the source follows %s, but dnsmasq writes %s (use that file)", ErrOrphan, leases, r.leases)
	}
	return nil
}

// configuration is the part of dnsmasq's configuration that a follower uses.
type configuration struct {
	read  *configReader // the parsed configuration; nil if it was not read
	links []binding.Link
	known bool      // whether the list in links is complete
	retry time.Time // when to read the configuration again after an error; zero if the last read succeeded
}

// checkConfig reads dnsmasq's configuration if it may have changed. A resync becomes due if the links have changed, or if the longest lease time has
// grown.
func (f *follower) checkConfig() {
	s, c := f.source, &f.config
	if s.config.Config == "" {
		c.links, c.known = s.config.Links, len(s.config.Links) > 0
		return
	}
	if c.read != nil && !c.read.files.Changed() && (c.retry.IsZero() || time.Now().Before(c.retry)) {
		return
	}
	read, err := readConfig(s.config.Config)
	next := configuration{read: read, links: slices.Concat(s.config.Links, read.links), known: err == nil && len(read.unread) == 0}
	if err != nil {
		s.setProblem(confFile, fmt.Errorf("links are not updated, because dnsmasq's configuration cannot be read: %w", err))
	} else {
		s.setProblem(confFile, read.skippedError())
		if c.read == nil || next.known != c.known || !reflect.DeepEqual(next.links, c.links) || read.longest > c.read.longest {
			f.resyncDue, f.linksSent = true, false
		}
	}
	if !next.known {
		// dnsmasq's settings for its lease file may be in the part that cannot be read, so keep their earlier values. Otherwise dnsmasq could wrongly seem to
		// write the file that the source follows.
		if next.retry = time.Now().Add(configRetry); c.read != nil {
			read.leases, read.readOnly = cmp.Or(read.leases, c.read.leases), read.readOnly || c.read.readOnly
		}
	}
	*c = next
}

// checkOrphan returns an error if dnsmasq's configuration shows that dnsmasq does not write the source's lease file.
func (f *follower) checkOrphan() error {
	if f.config.read == nil {
		return nil
	}
	return f.config.read.checkLeasePath(f.source.config.Leases)
}
