package agent

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"net"
	"net/url"
	"os"
	"slices"
	"time"

	"github.com/leasehold/leasehold/cmd/leasehold/internal/config"
	"github.com/leasehold/leasehold/feed"
	"github.com/leasehold/leasehold/feed/dnsmasq"
	"github.com/leasehold/leasehold/feed/iscdhcp"
	"github.com/leasehold/leasehold/feed/kea"
)

// checkTimeout limits how long CheckFiles reads the files of one DHCP server.
const checkTimeout = time.Minute

// CheckConfig reads an agent's configuration, and checks the files that it names as far as they are on this machine. It also connects to
// the databases.
func CheckConfig(ctx context.Context, file string, sets []string) (config.Feeder, []config.Problem, error) {
	f, warnings, err := config.LoadFeeder(file, sets)
	warnings = append(warnings, slices.Concat(f.Absent(), f.Certificates(time.Now()))...)
	if err != nil {
		return f, warnings, err
	}
	refused, partly := CheckFiles(ctx, &f)
	unprepared, elsewhere := checkDatabases(ctx, &f)
	if refused = slices.Concat(f.Unreadable(), f.Orphans(), refused, unprepared); len(refused) > 0 {
		err = &config.Error{File: file, Problems: refused}
	}
	return f, slices.Concat(warnings, partly, elsewhere), err
}

// CheckFiles reads the DHCP servers' files as the agent does, but sends nothing. cfg must already be validated. refused has the problems
// that would keep the agent from reading the leases, and warnings has what the agent would leave out. Files that are not on this machine
// are skipped: see config.Feeder.Absent.
func CheckFiles(ctx context.Context, cfg *config.Feeder) (refused, warnings []config.Problem) {
	for i, c := range cfg.Sources {
		key, parts, err := checkLinks(c)
		if err != nil {
			parts = []error{fmt.Errorf("the agent will feed the leases without links: %w", err)}
		}
		for _, part := range parts {
			warnings = append(warnings, config.Problem{Key: fmt.Sprintf("sources[%d].%s", i, key), Text: part.Error()})
		}
		if key, err := checkOrphan(c); err != nil {
			refused = append(refused, config.Problem{Key: fmt.Sprintf("sources[%d].%s", i, key), Text: err.Error()})
		}
		if path, key := replacedFile(c); path != "" {
			if err := feed.CheckMount(path); err != nil {
				refused = append(refused, config.Problem{Key: fmt.Sprintf("sources[%d].%s", i, key), Text: err.Error()})
			}
		}
		texts, err := checkKea(ctx, c.Kea)
		for _, text := range texts {
			warnings = append(warnings, config.Problem{Key: fmt.Sprintf("sources[%d].kea", i), Text: text})
		}
		if errors.Is(err, kea.ErrNoUpdates) {
			problem := config.Problem{Key: fmt.Sprintf("sources[%d].kea.push", i), Text: err.Error()}
			if c.Kea.Leases == "" && c.Kea.Database.URL == "" {
				refused = append(refused, problem)
			} else { // the lease file or the database has every change
				warnings = append(warnings, problem)
			}
		}
		files, key, leases := leaseFileSource(c)
		if leases == "" {
			continue
		}
		key = fmt.Sprintf("sources[%d].%s", i, key)
		opened, err := openSource(files, nil, nil, nil, slog.New(slog.DiscardHandler))
		if err != nil {
			refused = append(refused, config.Problem{Key: key, Text: err.Error()})
			continue
		}
		source := opened.source.(feed.Reporter) // every source that reads files is a Reporter
		within, cancel := context.WithTimeout(ctx, checkTimeout)
		err = feed.Once(source).Run(within, feed.Discard{})
		cancel()
		switch n := source.Condition().Refused; {
		case errors.Is(err, context.DeadlineExceeded):
			warnings = append(warnings, config.Problem{Key: key, Text: fmt.Sprintf("the files were not read within %v", checkTimeout)})
		case err != nil && isEmptyFile(leases): // the server has given no lease yet
			warnings = append(warnings, config.Problem{Key: key, Text: err.Error()})
		case err != nil:
			refused = append(refused, config.Problem{Key: key, Text: err.Error()})
		case n > 0:
			warnings = append(warnings, config.Problem{Key: key, Text: fmt.Sprintf("records that cannot be used: %d; the agent's log will name them", n)})
		}
		if c.ISC != nil && c.ISC.Config == "" && isIPv4(source) || c.Dnsmasq != nil && c.Dnsmasq.Config == "" && c.Dnsmasq.IPv4 {
			warnings = append(warnings, config.Problem{Key: key + ".config", Text: noServerConfigWarning})
		}
	}
	return refused, warnings
}

// noServerConfigWarning is the warning for an IPv4 source without the DHCP server's configuration file.
const noServerConfigWarning = "is not set, so the agent knows no pools: an address without a lease is DHCPLEASEUNKNOWN, never DHCPLEASEUNASSIGNED. " +
	"The agent also cannot check that the server writes this lease file"

// checkOrphan returns an error if dhcpd or dnsmasq is configured to write a different lease file than the agent reads. config.Feeder.Orphans
// does the same check for Kea.
func checkOrphan(c config.Source) (key string, err error) {
	switch {
	case c.ISC != nil && mayExist(c.ISC.Config):
		key, err = "isc_dhcp.leases", iscdhcp.CheckLeases(c.ISC.Leases, c.ISC.Config)
	case c.Dnsmasq != nil && mayExist(c.Dnsmasq.Config):
		key, err = "dnsmasq.leases", dnsmasq.CheckLeases(c.Dnsmasq.Leases, c.Dnsmasq.Config)
	}
	if errors.Is(err, iscdhcp.ErrOrphan) || errors.Is(err, dnsmasq.ErrOrphan) {
		return key, err
	}
	return "", nil // checkLinks reports the other errors
}

func isEmptyFile(path string) bool {
	info, err := os.Stat(path)
	return err == nil && info.Size() == 0
}

// mayExist reports whether a file is on this machine. It also returns true if Stat fails for another reason, so that the code which reads
// the file reports the error.
func mayExist(path string) bool {
	_, err := os.Stat(path)
	return path != "" && !errors.Is(err, fs.ErrNotExist)
}

// checkLinks reads the configuration file from which the agent takes a source's links. An error means that the agent would have no links.
func checkLinks(c config.Source) (key string, warnings []error, err error) {
	switch {
	case c.Kea != nil && mayExist(c.Kea.Config) && c.Kea.Control.URL == "": // with a control URL, the agent asks Kea for the links
		links, _, err := kea.ReadConfig(c.Kea.Config) // the warnings are ignored here, because checkKea reports them
		if err != nil && len(links) > 0 {
			return "kea.config", []error{fmt.Errorf("%s: %w", kea.OnlyLinks, err)}, nil
		}
		return "kea.config", nil, err
	case c.ISC != nil && mayExist(c.ISC.Config):
		warnings, err = iscdhcp.CheckConfig(c.ISC.Config)
		return "isc_dhcp.config", warnings, err
	case c.Dnsmasq != nil && mayExist(c.Dnsmasq.Config):
		warnings, err = dnsmasq.CheckConfig(c.Dnsmasq.Config)
		return "dnsmasq.config", warnings, err
	}
	return "", nil, nil
}

// checkKea checks the settings of a Kea server, and returns the warnings that the agent would report about them. If the source uses push and Kea is
// configured to send no lease updates, the error is kea.ErrNoUpdates. checkKea asks Kea only if Kea runs on this machine, because a check of files must
// not wait for the network.
func checkKea(ctx context.Context, c *config.Kea) (warnings []string, err error) {
	if c == nil {
		return nil, nil
	}
	var asked *kea.Control
	if u, err := url.Parse(c.Control.URL); err == nil && c.Control.URL != "" && onThisMachine(u.Hostname()) {
		if asked, err = newControl(&c.Control, nil, nil); err == nil { // config.Feeder.Unreadable reports a password or key that cannot be read
			defer asked.Close()
		}
	}
	const patience = 5 * time.Second
	ctx, cancel := context.WithTimeout(ctx, patience)
	defer cancel()
	warnings = kea.FindWarnings(ctx, kea.ServerConfig{Leases: c.Leases, KeaConfig: c.Config, Control: asked, IPv4: c.IPv4})
	if c.Push.Listen == "" {
		return warnings, nil
	}
	return warnings, kea.CheckPush(ctx, asked, c.Config)
}

// onThisMachine reports whether the host of a URL is an address of this machine. The URL of a unix socket has an empty host.
func onThisMachine(host string) bool {
	ip := net.ParseIP(host)
	own, _ := net.InterfaceAddrs() // without them, only loopback counts
	return host == "" || host == "localhost" || ip.IsLoopback() || slices.ContainsFunc(own, func(a net.Addr) bool {
		network, ok := a.(*net.IPNet)
		return ok && network.IP.Equal(ip)
	})
}

// leaseFileSource returns a copy of c that reads only the DHCP server's lease file. It also returns the source's kind and the path of that
// file. The path is empty if the file is not on this machine.
func leaseFileSource(c config.Source) (files config.Source, kind, leases string) {
	switch {
	case c.Kea != nil && mayExist(c.Kea.Leases):
		return config.Source{Name: c.Name, Kea: &config.Kea{Leases: c.Kea.Leases, IPv4: c.Kea.IPv4}}, "kea", c.Kea.Leases
	case c.ISC != nil && mayExist(c.ISC.Leases):
		return config.Source{Name: c.Name, ISC: &config.ISC{Leases: c.ISC.Leases}}, "isc_dhcp", c.ISC.Leases
	case c.Dnsmasq != nil && mayExist(c.Dnsmasq.Leases):
		return config.Source{Name: c.Name, Dnsmasq: &config.Dnsmasq{Leases: c.Dnsmasq.Leases, IPv4: c.Dnsmasq.IPv4}}, "dnsmasq", c.Dnsmasq.Leases
	}
	return config.Source{}, "", ""
}
