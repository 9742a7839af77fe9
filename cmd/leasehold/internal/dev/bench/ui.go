package bench

import (
	"context"
	"encoding/hex"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net"
	"net/http"
	"net/http/cookiejar"
	"net/netip"
	"slices"
	"sync"
	"time"

	"github.com/leasehold/leasehold/cmd/leasehold/internal/cli"
	"github.com/leasehold/leasehold/cmd/leasehold/internal/command/policy"
	"github.com/leasehold/leasehold/cmd/leasehold/internal/config"
	"github.com/leasehold/leasehold/cmd/leasehold/internal/dev/localcluster"
	"github.com/leasehold/leasehold/cmd/leasehold/internal/ui"
	"github.com/leasehold/leasehold/protocol/dhcpv6"
	"github.com/leasehold/leasehold/protocol/requestor"
)

const (
	uiRelays = 2000
	uiTabs   = 7
	uiWindow = 10 * time.Second // duration of one measurement; nodes gather their facts once in this time, even if no page is open
)

// measureUI measures the overview page, on a new cluster whose leases are behind many relays.
func (m *benchRun) measureUI() (err error) {
	c := m.Config
	c.Relays, c.manyRelays = min(uiRelays, c.Bindings/2), true
	own, err := c.start(m.ctx, "ui")
	if err != nil {
		return err
	}
	defer func() { m.rows, err = append(m.rows, own.rows...), errors.Join(err, own.killCluster()) }()
	if err := own.fill(c.Bindings); err != nil {
		return err
	}
	if err := own.letRelaysAsk(); err != nil {
		return err
	}
	listener, err := ui.ListenLoopback("127.0.0.1:0")
	if err != nil {
		return err
	}
	page := ui.New(ui.Config{Nodes: own.cluster.GRPC(), Listener: listener, Out: io.Discard, Log: slog.New(slog.DiscardHandler)})
	ctx, cancel := context.WithCancel(m.ctx)
	ended := make(chan error, 1)
	go func() { ended <- page.Run(ctx) }()
	err = own.measureOverview(page.URL())
	cancel()
	return errors.Join(err, <-ended)
}

// letRelaysAsk adds the relays to the policy. Then each relay fetches its leases from its own source address.
func (m *benchRun) letRelaysAsk() error {
	source, err := m.leases(m.filled)
	if err != nil {
		return err
	}
	relays := make([]config.Relay, m.Relays)
	for i := range relays {
		relays[i] = config.Relay{Name: fmt.Sprint("bng-", i), Addresses: []string{localcluster.RelayAddress(i).String()}, RelayID: hex.EncodeToString(source.Relay(i).ID)}
	}
	_, err = policy.Edit(m.ctx, &cli.AdminCall{Cluster: m.cluster.GRPC(), Timeout: time.Minute}, false, func(p *config.Policy) error {
		p.Relays = relays
		return nil
	})
	if err != nil {
		return err
	}
	nodes := m.cluster.LeasequeryIPv4()
	for i, r := range relays {
		id, dialer := source.Relay(i).ID, net.Dialer{LocalAddr: net.TCPAddrFromAddrPort(netip.AddrPortFrom(localcluster.RelayAddress(i), 0))}
		dial := func(ctx context.Context, server string) (net.Conn, error) {
			return dialer.DialContext(ctx, "tcp", server)
		}
		err := requestor.QueryAny(m.ctx, nodes[i%len(nodes):][:1], requestor.Config{ClientID: id, Dial: dial},
			requestor.Query{Type: dhcpv6.QueryByRelayID, RelayID: id, RelayData: true}, func(*requestor.Client) error { return nil })
		if err != nil {
			return fmt.Errorf("relay %s: %w", r.Name, err)
		}
	}
	m.Say("%d relays have asked", len(relays))
	return nil
}

// measureOverview measures the load time of the overview page, and the processor time that open browser tabs cost the nodes. It alternates between
// periods with and without tabs. After a period without tabs, the page has to wait for the nodes.
func (m *benchRun) measureOverview(url string) error {
	jar, _ := cookiejar.New(nil) // it never returns an error
	browser := &http.Client{Jar: jar, Transport: &http.Transport{MaxIdleConnsPerHost: uiTabs}}
	defer browser.CloseIdleConnections()
	if _, err := m.timePageLoad(browser, url); err != nil { // the first request gets the cookie
		return err
	}
	var took, style samples
	var idle, busy [benchNodes]samples
	for range turns {
		if err := m.sampleProcessorUse(&idle, func() error { return m.simulateTabs(0, nil) }); err != nil {
			return err
		}
		var mu sync.Mutex
		fetch := func() error {
			t, err := m.timePageLoad(browser, url)
			s, styleErr := m.timePageLoad(browser, url+"page.css")
			mu.Lock()
			defer mu.Unlock()
			took, style = append(took, t), append(style, s)
			return errors.Join(err, styleErr)
		}
		if err := m.sampleProcessorUse(&busy, func() error { return m.simulateTabs(uiTabs, fetch) }); err != nil {
			return err
		}
	}
	// A node counts its leases at most once a minute, even if no page is open. The median ignores the turn in which that happened.
	above := func(node int) float64 { return busy[node].median() - idle[node].median() }
	most := 0
	for node := range benchNodes {
		if above(node) > above(most) {
			most = node
		}
	}
	name := fmt.Sprintf("the overview with %d leases and %d relays", m.filled, m.Relays)
	const reference = "its style sheet, which needs no node"
	m.note(row("ui.p50", name+", p50", took.median(), "ms", style.median(), reference))
	m.note(row("ui.slowest", name+", the slowest", slices.Max(took), "ms", slices.Max(style), reference))
	m.note(row("ui.tabs", fmt.Sprintf("%d tabs that fetch it once a second, at the busiest node, above idle", uiTabs), above(most), "% of a core",
		idle[most].median(), "that node while nobody looks"))
	return nil
}

// sampleProcessorUse runs work, and appends to each node's samples how many percent of a core the node used meanwhile.
func (m *benchRun) sampleProcessorUse(nodes *[benchNodes]samples, work func() error) (err error) {
	var meters [benchNodes]*meter
	for i, n := range m.cluster.Nodes {
		if meters[i], err = newMeter(n); err != nil {
			return err
		}
	}
	begin := time.Now()
	if err := work(); err != nil {
		return err
	}
	for i := range meters {
		spent, err := meters[i].spent()
		if err != nil {
			return err
		}
		nodes[i] = append(nodes[i], 100*spent.Seconds()/time.Since(begin).Seconds())
	}
	return nil
}

// simulateTabs runs n browser tabs for uiWindow. Each calls fetch once a second, at a different offset.
func (m *benchRun) simulateTabs(n int, fetch func() error) error {
	ctx, cancel := context.WithTimeout(m.ctx, uiWindow)
	defer cancel()
	errs := make([]error, n)
	var open sync.WaitGroup
	for i := range n {
		open.Go(func() {
			for next := time.Now().Add(time.Duration(i) * time.Second / uiTabs); errs[i] == nil; next = next.Add(time.Second) {
				select {
				case <-time.After(time.Until(next)):
					errs[i] = fetch()
				case <-ctx.Done():
					return
				}
			}
		})
	}
	<-ctx.Done()
	open.Wait()
	return errors.Join(append(errs, m.ctx.Err())...)
}

// timePageLoad fetches a whole page, and returns how many milliseconds that took.
func (m *benchRun) timePageLoad(browser *http.Client, url string) (float64, error) {
	request, err := http.NewRequestWithContext(m.ctx, http.MethodGet, url, nil)
	if err != nil {
		return 0, err
	}
	begin := time.Now()
	response, err := browser.Do(request)
	if err != nil {
		return 0, err
	}
	defer response.Body.Close()
	if _, err = io.Copy(io.Discard, response.Body); err == nil && response.StatusCode != http.StatusOK {
		err = fmt.Errorf("the page answers %s", response.Status)
	}
	return ms(time.Since(begin)), err
}
