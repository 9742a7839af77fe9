package iscdhcp

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"os"
	"slices"
	"strings"
	"time"

	"github.com/leasehold/leasehold/feed"
	"github.com/leasehold/leasehold/feed/internal/filewatch"
	ingestv1 "github.com/leasehold/leasehold/proto/ingest/v1"
)

// failoverState holds the state of this server in a failover pair, and the state of its partner. A state is empty if the lease file does not have it.
type failoverState struct {
	my, partner string
	since       int64 // when this server entered its state, in seconds since 1970; 0 if unknown
}

// failoverStates has the state of each of this server's failover pairs, by the pair's name.
type failoverStates map[string]failoverState

// failover parses the body of a block "failover peer NAME state".
func (p *recordParser) failover(name token) {
	var state failoverState
	for s, ok := p.statement(); ok && !s.close; s, ok = p.statement() {
		switch {
		case len(s.words) < 3:
		case s.is("my"):
			if state.my = string(s.words[2].keyword()); len(s.words) > 4 { // my state NAME at TIME
				state.since, _ = parseTime(s.words[4:])
			}
		case s.is("partner"):
			state.partner = string(s.words[2].keyword())
		}
	}
	p.pairs[string(name.text)] = state
}

// failoverConfig has the failover settings of dhcpd's configuration.
type failoverConfig struct {
	pairs           []failoverPeer
	autoPartnerDown bool // whether dhcpd enters the state partner-down without an operator
}

// failoverPeer is a declaration "failover peer".
type failoverPeer struct{ name, role, partner string }

// statement records the failover setting in a configuration statement, if it has one.
func (c *failoverConfig) statement(words []token) {
	c.autoPartnerDown = c.autoPartnerDown || len(words) == 2 && words[0].named("auto-partner-down") && string(words[1].text) != "0"
	if len(c.pairs) == 0 {
		return
	}
	switch last := &c.pairs[len(c.pairs)-1]; {
	case len(words) == 1 && (words[0].named("primary") || words[0].named("secondary")): // in a zone, an address follows
		last.role = strings.ToLower(string(words[0].text))
	case len(words) > 2 && words[0].named("peer") && words[1].named("address"):
		last.partner = string(join(words[2:]).text)
	}
}

// nameServer derives the server's name from its first failover pair. If that changes, the cluster finds the old name by the host. A partner with
// several addresses counts as several servers.
func (c *configReader) nameServer() feed.ServerName {
	pairs := c.failover.pairs
	if c.family != ipv4 || len(pairs) == 0 || pairs[0].role == "" {
		return feed.ServerName{}
	}
	partners := map[string]bool{}
	for _, p := range pairs {
		partners[p.partner] = true
	}
	return feed.ServerName{Name: strings.Trim(pairs[0].name, `"`) + "-" + pairs[0].role, Servers: 1 + len(partners)}
}

var _ feed.Namer = (*Source)(nil)

// NameServer returns the name of dhcpd's failover pair and its role, such as "office-primary": see feed.Namer. It needs Config.Config.
func (s *Source) NameServer(context.Context) feed.ServerName {
	if name := s.name.Load(); name != nil {
		return *name
	}
	c, err := readConfig(s.config.Config)
	if err != nil { // Run reports it
		return feed.ServerName{}
	}
	s.name.CompareAndSwap(nil, new(c.nameServer()))
	return *s.name.Load()
}

// getsUpdates reports whether dhcpd has a failover pair in the state normal. In that state, the partner answers a client first, and sends the lease to
// dhcpd later.
func (s failoverStates) getsUpdates() bool {
	for _, state := range s {
		if state.my == "normal" {
			return true
		}
	}
	return false
}

// normalSince returns when dhcpd entered the state normal, in seconds since 1970. With several pairs it returns the earliest time. It returns 0
// if a pair is in another state.
func (s failoverStates) normalSince() int64 {
	since := never
	for _, state := range s {
		if since = min(since, state.since); state.my != "normal" {
			return 0
		}
	}
	return since
}

// contact says when dhcpd entered the state normal.
type contact struct {
	second int64     // as in the lease file
	read   time.Time // when the agent had first read that
}

// findContact returns the latest time at which dhcpd can have entered the state normal. It must have heard its partner then. A return in the
// second of a maintenance must end that, unless the agent has read it before. It returns the zero time if a pair is in another state, or if the
// clock was set back since.
func (f *follower) findContact(now time.Time) time.Time {
	second, offset := f.parser.pairs.normalSince(), f.source.config.Host.Offset()
	if second == 0 || second > now.Add(offset).Unix() {
		return time.Time{}
	}
	if second != f.contact.second {
		f.contact = contact{second, time.Now()}
	}
	return slices.MinFunc([]time.Time{time.Unix(second+1, 0).Add(-offset), f.contact.read, now}, time.Time.Compare)
}

var errCutOff = errors.New("its partner may give leases that this server does not get, so this agent alone cannot tell which addresses are free")

// partner reports whether dhcpd has the leases of its failover partners. With PARTNER_APART it also returns the reason as an error, if the operator needs
// to know the reason.
func (f *follower) partner() (ingestv1.Partner, error) {
	const apart = ingestv1.Partner_PARTNER_APART
	pairs, conf, result := f.parser.pairs, f.config.read, ingestv1.Partner_PARTNER_SHARED
	switch {
	case !f.source.IPv4():
		return ingestv1.Partner_PARTNER_NONE, nil
	case conf != nil && len(conf.failover.pairs) > len(pairs): // dhcpd has yet to write the state of a pair
		result = apart
	case len(pairs) == 0:
		return ingestv1.Partner_PARTNER_NONE, nil
	}
	for _, name := range slices.Sorted(maps.Keys(pairs)) {
		switch state := pairs[name]; {
		case state.my == "normal" && (state.partner == "normal" || state.partner == ""):
		case state.my == "normal":
			result = apart // for a moment, until the partner has caught up
		case state.my != "partner-down":
			return apart, fmt.Errorf("dhcpd is in the state %.40s in the failover pair %.60s: %w", state.my, name, errCutOff)
		case strings.HasPrefix(state.partner, "recover"): // dhcpd then enters partner-down without an operator, and the partner runs
			return apart, fmt.Errorf("dhcpd's partner is in the state %.40s in the failover pair %.60s, so this agent alone cannot tell which addresses are free",
				state.partner, name)
		case conf == nil: // only the configuration shows that an operator has set the state
			result = apart
		case conf.failover.autoPartnerDown:
			return apart, fmt.Errorf("dhcpd is in the state partner-down in the failover pair %.60s, perhaps by auto-partner-down: %w", name, errCutOff)
		}
	}
	if len(pairs) > 0 && f.stopped() {
		return apart, fmt.Errorf("dhcpd seems to have stopped, because it does not have its lease file open: %w", errCutOff)
	}
	return result, nil
}

// watchWriter starts to watch for writers that close the current lease file. dhcpd keeps the file open until it stops, or starts a new file.
func (f *follower) watchWriter() {
	f.writes.Close()
	var err error
	if f.writes, err = filewatch.WatchWrites(pathOf(f.file)); err != nil {
		f.source.config.Logger.Warn("cannot see when dhcpd stops; in a failover pair, stop this agent with its dhcpd", "error", err)
	}
}

// stopped reports whether dhcpd is known to have stopped. There are two signs: a writer has closed the lease file and nothing was written since, or the
// file was last written before the machine booted. dhcpd writes a new file when it starts.
func (f *follower) stopped() bool {
	if f.file == nil {
		return false
	}
	s, closed := f.source, false
	f.writes.Tell(func() { closed, s.closed = false, nil }, func() { closed = true })
	info, err := f.file.File.Stat()
	if err != nil {
		return true
	}
	if closed {
		s.closed = info
	}
	return s.closed != nil && os.SameFile(s.closed, info) && s.closed.Size() == info.Size() || info.ModTime().Before(filewatch.Boot(s.config.Host))
}
