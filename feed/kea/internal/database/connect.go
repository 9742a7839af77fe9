package database

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/leasehold/leasehold/feed/internal/retry"
	"github.com/leasehold/leasehold/feed/kea/internal/record"
	"github.com/leasehold/leasehold/feed/kea/internal/scan"
	"github.com/leasehold/leasehold/feed/kea/internal/sqllog"
	"github.com/leasehold/leasehold/feed/kea/internal/sqllog/mysql"
	"github.com/leasehold/leasehold/feed/kea/internal/sqllog/postgres"
)

// candidate is one host of the URL.
type candidate struct {
	name   string      // as in the URL
	conn   sqllog.Conn // may be nil if err is set
	server sqllog.Server
	err    error
}

// compareEvery is how often the other hosts are tried while Kea may write to one of them.
const compareEvery = 5 * time.Second

// watchHosts ends the session if its server is in doubt, and another host of the URL has become a better choice.
func (s *session) watchHosts(ctx context.Context, own sqllog.Server) error {
	for retry.PauseFor(ctx, compareEvery) == nil {
		if !strings.Contains(s.login.Hosts, ",") || !s.past.doubts.aboutServer() {
			continue
		}
		best, err := connect(ctx, s.login, s.past.family)
		if err == nil {
			if best.conn.Close(); identify(best.server) == identify(own) {
				continue
			}
			err = fmt.Errorf("%s takes writes now", best.server.Address)
		}
		return cmp.Or(s.awaitLook(ctx), err) // a look shows whether the own server has stopped in good order, so that nothing is lost
	}
	return context.Cause(ctx)
}

// compareAddress compares the server in Kea's configuration, as describeKea has read it, with that of the session.
func (s *session) compareAddress() {
	d, read := s.watcher.Links.Database, s.login.Hosts
	if !d.SQL() { // not known
		return
	}
	if d.CompareHosts(read) == "" && !s.host.server.Cluster { // the other hosts of the URL may have other data
		read = s.host.name
	}
	var difference string
	if d.CompareHosts(read) != "" {
		difference = fmt.Sprintf("Kea's configuration has its database at %s, but the agent reads %s", d.Address(), cmp.Or(read, s.host.server.Address))
	}
	s.past.doubts.noteAddress(d.Address(), difference, s.kea.Control == nil)
}

// connect opens the database for the lease table of a family. It tries all hosts at once.
func connect(ctx context.Context, l sqllog.Login, family scan.Family) (candidate, error) {
	ctx, cancel := context.WithTimeout(ctx, answerTimeout)
	defer cancel()
	l, err := l.Renew()
	if err != nil {
		return candidate{}, err
	}
	open, table := mysql.Open, sqllog.Table{Name: nameTable(family), Columns: record.NewTableParser(family).Names}
	if l.Kind == sqllog.PostgreSQL {
		open = postgres.Open
	}
	hosts := strings.Split(l.Hosts, ",")
	all := make([]candidate, len(hosts))
	var group sync.WaitGroup
	for i := range all {
		c, one := &all[i], l
		c.name, one.Hosts = hosts[i], hosts[i]
		group.Go(func() {
			if c.conn, c.err = open(ctx, one, table); c.err == nil {
				c.server, c.err = c.conn.Describe(ctx)
			}
		})
	}
	group.Wait()
	chosen, err := chooseServer(all)
	for _, c := range all {
		if c.conn != nil && c.conn != chosen.conn {
			c.conn.Close()
		}
	}
	return chosen, err
}

// chooseServer returns the server that takes writes; a replica only if there is no other. Nothing shows which of two such servers Kea uses: the old
// primary may have started again after a failover.
func chooseServer(all []candidate) (candidate, error) {
	var errs []error
	var open []candidate
	for _, c := range all {
		if errs = append(errs, c.err); c.err == nil {
			open = append(open, c)
		}
	}
	if len(open) == 0 {
		return candidate{}, fmt.Errorf("connect: %w", errors.Join(errs...))
	}
	primaries := slices.DeleteFunc(slices.Clone(open), func(c candidate) bool { return c.server.Replica })
	if len(primaries) == 0 {
		return open[0], nil
	}
	for _, c := range primaries[1:] {
		if first := primaries[0].server; identify(c.server) != identify(first) {
			return candidate{}, fmt.Errorf("both %s and %s take writes, and neither follows the other: stop the one that Kea does not use, or make it a standby",
				first.Address, c.server.Address)
		}
	}
	return primaries[0], nil
}

// identify returns a text that is equal for two servers if a look at one also counts for the other.
func identify(s sqllog.Server) string {
	if s.Cluster {
		return s.History
	}
	return s.History + " " + s.Process
}

func nameTable(family scan.Family) string {
	if family == scan.IPv4 {
		return "lease4"
	}
	return "lease6"
}
