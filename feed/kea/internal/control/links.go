package control

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net/url"
	"os"
	"regexp"
	"slices"
	"time"

	"github.com/leasehold/leasehold/feed/internal/problem"
	"github.com/leasehold/leasehold/feed/internal/serverconf"
	"github.com/leasehold/leasehold/feed/kea/internal/input"
	"github.com/leasehold/leasehold/feed/kea/internal/keaconfig"
	"github.com/leasehold/leasehold/feed/kea/internal/scan"
	"github.com/leasehold/leasehold/fsm/binding"
)

// configRest sets how long Kea's configuration is cached: configRest times the duration of config-get, or until Kea reloads. Kea answers no client while
// it returns thousands of subnets, and a source that has only the command API makes a resync every minute.
const configRest = 600

// LinkReader gets Kea's links from the command API, or from the configuration file if the API does not return them.
type LinkReader struct {
	Control *Control // nil: none
	File    string   // empty: none
	Logger  *slog.Logger
	Family  *scan.SourceFamily // of the source; nil: that of the configuration
	Leases  string             // the lease file that is followed; empty: none

	Database keaconfig.Database // as of the last read; fields that could not be learned are zero

	Reserved  keaconfig.Reservations // as of the last read
	NoUpdates bool                   // as of the last read: see ErrNoUpdates
	setup     input.Setup            // what the last read found about Kea's partners and lease times

	Refusal string // why the last read could not get the links; empty: it got them, or has no input for them
	logged  string // the last message of logChanges
	warned  string // the last logged warnings about skipped parts
	Last    struct {
		links   []binding.Link
		of      Health
		changes uint64 // the number of changes that configWatch had noticed before links were read
		at      time.Time
		Took    time.Duration
	}
}

// ReadCached returns the links as Read does, but from a cache if Kea's fresh status h shows no change.
func (s *LinkReader) ReadCached(ctx context.Context, h Health) (links []binding.Link, known bool, err error) {
	l := &s.Last
	changes := s.Control.watch.count()
	same := h.Process && l.of.Process && !h.loadedSince(l.of) && changes == l.changes
	if same && time.Since(l.at) < configRest*l.Took {
		return l.links, true, nil
	}
	l.of.Process = false
	began := time.Now()
	links, known, err = s.Read(ctx)
	if err == nil && known {
		l.links, l.of, l.changes, l.at, l.Took = links, h, changes, time.Now(), time.Since(began)
	}
	return links, known, err
}

// logChanges logs a message about Kea's configuration, unless the message repeats the previous one.
func (s *LinkReader) logChanges(level slog.Level, message string, args ...any) {
	if text := fmt.Sprint(append(args, message)...); text != s.logged {
		s.logged = text
		s.Logger.Log(context.Background(), level, message, args...)
	}
}

// Read returns the links of Kea's subnets; known is false if no input has them. An error is temporary: Kea, or a proxy in front of it, did not
// answer properly. If Kea refuses to return its configuration, or the file cannot be read, Read only logs that. If Kea also has subnets in a
// database, known is false, and links are those of the file.
func (s *LinkReader) Read(ctx context.Context) (links []binding.Link, known bool, err error) {
	s.Refusal = ""
	if s.Control != nil {
		var text *keaconfig.FlatConfig
		if text, err = s.Control.Configuration(ctx); err == nil {
			links, err = s.Parse(text)
		}
		if err == nil {
			s.logged, s.setup.Unstored = "", keaconfig.FindUnstored(text, s.Database, s.Leases, true)
			return links, true, nil
		}
		refused := errors.Is(err, ErrForbidden) || errors.Is(err, ErrUnsupported)
		if unusable := errors.Is(err, ErrReplyTooLong) || errors.As(err, new(*keaconfig.ConfigError)); !refused && !unusable {
			return nil, false, err
		}
		if s.File == "" {
			s.Refusal = fmt.Sprintf("links are not updated, because Kea does not return its configuration: %v", err)
			s.logChanges(slog.LevelWarn, "Kea does not return its configuration, and the source has no configuration file; keeping the links", "error", err)
			return nil, false, nil
		}
		s.logChanges(slog.LevelInfo, "Kea does not return its configuration; reading its configuration file", "file", s.File, "error", err)
	}
	if s.File == "" {
		return nil, false, nil
	}
	text, err := keaconfig.OpenConfig(s.File)
	if err == nil {
		links, err = s.Parse(text)
	} else if text != nil && s.Family != nil {
		text.Want = s.Family.Get()
	}
	if err != nil {
		s.Refusal = fmt.Sprintf("links are not updated, because Kea's configuration cannot be read: %v", err)
		if links = text.OtherLinks(); len(links) > 0 {
			s.Refusal = fmt.Sprintf("%s: %v", keaconfig.OnlyLinks, err)
		}
		s.logChanges(slog.LevelError, "cannot read Kea's configuration; keeping the links", "error", err)
		return links, false, nil
	}
	s.setup.Unstored = keaconfig.FindUnstored(text, s.Database, s.Leases, false)
	if s.Database.Subnets {
		s.Refusal = keaconfig.SubnetsElsewhere
		s.logChanges(slog.LevelWarn, "cannot read all of Kea's subnets; keeping the links", "reason", s.Refusal)
		return links, false, nil
	}
	return links, true, nil
}

// The subjects of problems that several readers of one Kea can find.
const (
	AboutAPI    = "Kea's command API"
	AboutPushes = "Kea's pushes"
)

// The problems that a LinkReader finds in Kea's configuration.
var (
	NoLinks     = problem.Problem{About: "Kea's subnets", Code: problem.Skipped}
	Skipped     = problem.Problem{About: "parts of Kea's configuration", Code: problem.Skipped}
	NoRelayData = problem.Problem{About: "Kea's relay data", Code: problem.NoRelayData}
)

// Report stores in set the problems that the last read found, and ends those that it did not find.
func (s *LinkReader) Report(set *problem.Set) {
	set.Put(NoLinks.With(s.Refusal))
	set.Put(Skipped.With(s.setup.Skipped))
	set.Put(NoRelayData.With(s.setup.NoRelayData))
}

// ErrNoUpdates says that Kea's configuration turns off pushes. Kea's manual does so for servers that share a database.
var ErrNoUpdates = errors.New(`Kea pushes no leases, because its HA hook has "send-lease-updates": false ` +
	"(set it to true, or leave out push: with database the agent follows a shared database, and with control it lists the leases)")

var sendsNoUpdates = regexp.MustCompile(`"send-lease-updates"\s*:\s*false`)

var deletesExpired = regexp.MustCompile(`"flush-reclaimed-timer-wait-time"\s*:\s*0`)

var listensOnAll = regexp.MustCompile(`"interfaces"\s*:\s*\[[^]]*"\*"`)

var hasPartner = regexp.MustCompile(`"mode"\s*:\s*"(hot-standby|load-balancing)"`)

// Setup returns what the last read has found about Kea's partners and lease times.
func (s *LinkReader) Setup() input.Setup { return s.setup }

// Parse reads the links from Kea's configuration, and logs the parts that are skipped.
func (s *LinkReader) Parse(text *keaconfig.FlatConfig) ([]binding.Link, error) {
	if s.Family != nil {
		text.Want = s.Family.Get()
	}
	links, warnings, err := keaconfig.ReadLinks(text)
	if err != nil {
		return nil, err
	}
	if text := fmt.Sprint(warnings); text != s.warned {
		s.warned = text
		for _, w := range warnings {
			s.Logger.Warn("cannot use all of Kea's configuration", "place", w.Place, "reason", w.Reason)
		}
	}
	notice := keaconfig.FindNoRelayData(text)
	if notice != "" && notice != s.setup.NoRelayData {
		s.Logger.Warn(notice)
	}
	skipped := slices.DeleteFunc(warnings, func(w keaconfig.Warning) bool { return w.Loss == keaconfig.NoLoss })
	s.Database, s.Reserved, s.NoUpdates = keaconfig.ReadDatabase(text), keaconfig.ReadReservations(text), sendsNoUpdates.Match(text.Text)
	s.setup = input.Setup{Known: s.Database.Known, Partner: hasPartner.Match(text.Text), NoUpdates: s.NoUpdates, Name: keaconfig.ReadServerName(text),
		Database: s.Database.Identify(s.Control.machineID()), LongestLease: keaconfig.LongestLease(text), NamesInterfaces: !listensOnAll.Match(text.Text),
		Pairs: keaconfig.ReadPairs(text), NoRelayData: notice, Skipped: serverconf.Few(skipped, "; "), KeepsExpired: !deletesExpired.Match(text.Text),
		LacksSubnets: slices.ContainsFunc(skipped, func(w keaconfig.Warning) bool { return w.Loss == keaconfig.Subnets })}
	return links, nil
}

// Configuration asks Kea for its configuration.
func (c *Control) Configuration(ctx context.Context) (*keaconfig.FlatConfig, error) {
	const command = keaconfig.Asked
	r, err := c.Ask(ctx, command, nil)
	if err != nil {
		return nil, err
	}
	if len(r.Arguments) == 0 {
		return nil, fmt.Errorf("%s: %w: no configuration in it", command, ErrReply)
	}
	c.watch.note(r)
	return keaconfig.Plain(command, r.Arguments), nil
}

// machineID identifies the machine on which Kea runs. If c is nil, it identifies the local machine.
func (c *Control) machineID() string {
	if c != nil {
		if u, err := url.Parse(c.Config.URL); err == nil && !keaconfig.IsLocal(u.Hostname()) {
			return u.Hostname()
		}
	}
	// Clones of a machine may have one host name, and containers have one boot id. Either is better than nothing.
	host, _ := os.Hostname()
	boot, _ := os.ReadFile("/proc/sys/kernel/random/boot_id")
	return host + " " + string(boot)
}
