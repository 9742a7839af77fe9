//go:build linux

package feedtest

import (
	"bytes"
	"context"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"maps"
	"math/rand/v2"
	"net/netip"
	"os/exec"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/leasehold/leasehold/cluster/clustertest/netlab"
	"github.com/leasehold/leasehold/internal/test/randtest"
)

// pushAndPull is the flags of an agent that Kea pushes to, and that compares all leases so often.
func pushAndPull(every time.Duration) func(*Kea) []string {
	return func(k *Kea) []string {
		return []string{"--insecure", "--push", k.Host.Addr4.String() + pushPort, "--control", "unix:" + k.Socket, "--resync", resync(every)}
	}
}

// TestRandomHistory has real clients get, renew, release and get back their leases, and move to other ports and links, while Kea reloads and the
// agent restarts. Then every type of query gives what the clients hold, behind their ports. LEASEHOLD_SEED repeats a history.
func TestRandomHistory(t *testing.T) {
	database := func(start func(testing.TB, *netlab.Host) map[string]any) func(*testing.T, *netlab.Host) KeaConfig {
		return func(t *testing.T, kea *netlab.Host) KeaConfig {
			c := pushed(kea)
			c.Threads, c.Database = 4, start(t, kea)
			return c
		}
	}
	memfile := func(*testing.T, *netlab.Host) KeaConfig { return KeaConfig{} }
	for name, tc := range map[string]struct {
		config func(*testing.T, *netlab.Host) KeaConfig
		flags  func(*Kea) []string
	}{
		"file":             {memfile, func(k *Kea) []string { return []string{"--leases", k.Leases, "--kea-config", k.Config} }},
		"file and control": {memfile, func(k *Kea) []string { return []string{"--leases", k.Leases, "--control", "unix:" + k.Socket} }},
		"control": {memfile, func(k *Kea) []string {
			return []string{"--control", "unix:" + k.Socket, "--resync", resync(time.Second)}
		}},
		"PostgreSQL": {database(func(tb testing.TB, h *netlab.Host) map[string]any { return Postgres(tb, h, "en-US") }), pushAndPull(time.Second)},
		"MariaDB":    {database(MariaDB), pushAndPull(time.Second)},
	} {
		t.Run(name, func(t *testing.T) {
			interop(t)
			t.Parallel()
			h := &history{random: randtest.New(t), online: map[*Client]bool{}, scene: newScene(t, func(kea *netlab.Host) KeaConfig {
				c := tc.config(t, kea)
				c.Hold = true
				return c
			}, tc.flags)}
			h.polls = slices.Contains(tc.flags(h.kea), "--resync")
			h.traceless = h.kea.Release < 204 && slices.Contains(tc.flags(h.kea), "--push")
			for _, p := range historyPlaces() {
				h.all = append(h.all, h.clients(5, p)...)
			}
			for round := range 12 {
				h.round(round)
			}
			h.answers("the history", h.everyQuery())
			h.calm()
		})
	}
}

func historyPlaces() []Place { return []Place{Single, LDRA, Shared} }

// history is clients, and what they hold.
type history struct {
	*scene
	random *rand.Rand
	all    []*Client
	online map[*Client]bool
	polls  bool // whether the agent compares all leases every second

	// Kea 2.2 deletes a released lease from its database without a trace. If the agent was away, that looks like a loss, and the cluster keeps the
	// lease until an operator has it forgotten (docs/ingest.md). This history has such an operator.
	traceless bool
}

// round lets some clients do one thing each, with or without the agent, and then perhaps has Kea reload.
func (h *history) round(n int) {
	event := []string{"nothing else", "a restart of the agent", "a reload of Kea"}[h.random.IntN(3)]
	if event == "a restart of the agent" {
		h.agent.Kill()
	}
	h.nextSecond() // a lease that is given, released and given again within one second cannot be told from the first
	var did []string
	var reboot []*Client
	for _, c := range h.all {
		what := "gets its leases"
		if h.online[c] {
			what = []string{"renews", "releases", "reboots", "moves to another port", "moves to another link"}[h.random.IntN(5)]
		}
		if n > 0 && h.random.IntN(2) == 0 {
			continue
		}
		did = append(did, fmt.Sprint(c.Number, " ", what))
		if h.act(c, what); what == "reboots" {
			reboot = append(reboot, c)
		}
	}
	h.reclaimed(reboot)
	Do(h.T, reboot, (*Client).Acquire)
	h.Logf("round %d, with %s: %s", n, event, strings.Join(did, "; "))
	if event == "a restart of the agent" {
		h.agent.Start()
	}
	h.answers(fmt.Sprint("round ", n), h.bulkQueries())
	if event == "a reload of Kea" {
		h.kea.Command("config-reload", nil, nil)
		for i := 0; h.polls && i < 2; i++ { // what is released before the agent has compared again may also have been lost in the reload
			h.compared("the reload")
		}
	}
}

// act has a client do something. One that reboots has only released its leases so far.
func (h *history) act(c *Client, what string) {
	do := func(f func(*Client, context.Context) error) { Do(h.T, []*Client{c}, f) }
	switch what {
	case "gets its leases":
		do((*Client).Acquire)
		h.online[c] = true
	case "renews":
		do((*Client).Renew)
	case "releases", "reboots":
		do((*Client).Release)
		h.online[c] = what == "reboots"
	case "moves to another port": // Kea stores the new port only with a renewal (docs/kea.md)
		c.Port++
		do((*Client).Rebind)
	case "moves to another link":
		if c.Place == LDRA {
			return // its DUID is of that place
		}
		do((*Client).Release)
		c.Place = map[Place]Place{Single: Shared, Shared: Single}[c.Place]
		c.Port++
		do((*Client).Acquire)
		do((*Client).Renew) // it may have got the leases back that it had on this link before
	}
}

// reclaimed waits until Kea has deleted the released leases of the clients, or at least their relay data.
func (h *history) reclaimed(clients []*Client) {
	Until(h.T, "Kea reclaims what was released", func(context.Context) error {
		var answer struct{ Leases []keaLease }
		err := h.kea.Try("lease6-get-all", nil, &answer)
		for _, l := range answer.Leases {
			if l.State != 2 && slices.ContainsFunc(clients, func(c *Client) bool { return strings.ReplaceAll(l.DUID, ":", "") == c.DUID() }) {
				return fmt.Errorf("%v has state %d", l.Address, l.State)
			}
		}
		return err
	})
}

// query is the arguments of `leasehold query`, and which clients it must find.
type query struct {
	args  []string
	finds func(*Client) bool
}

func (h *history) bulkQueries() (all []query) {
	for _, p := range historyPlaces() {
		there := func(c *Client) bool { return c.Place == p }
		all = append(all, query{[]string{"link-address", p.Link.String()}, there}, query{[]string{"relay-id", hex.EncodeToString(p.relayID())}, there})
	}
	return all
}

func (h *history) everyQuery() []query {
	all := h.bulkQueries()
	for _, c := range h.all {
		same := func(x *Client) bool { return x == c }
		all = append(all, query{[]string{"client-id", c.DUID()}, same}, query{[]string{"remote-id", "32473:" + hex.EncodeToString(c.remoteID())}, same})
		for _, a := range []netip.Addr{c.Address, c.Delegated.Addr().Next()} {
			holds := func(x *Client) bool { return x.Address == a || x.Delegated.Contains(a) }
			all = append(all, query{[]string{"address", a.String()}, holds}, query{[]string{"address", a.String(), "--udp"}, holds})
		}
	}
	return all
}

// answers waits until each query gives the leases of the clients that it must find, with their ports, and no others.
func (h *history) answers(after string, queries []query) {
	h.Helper()
	for _, q := range queries {
		want := map[netip.Prefix]string{}
		for _, c := range h.all {
			if h.online[c] && q.finds(c) {
				want[netip.PrefixFrom(c.Address, 128)] = fmt.Sprintf("%s at %x", c.DUID(), c.remoteID())
				want[c.Delegated] = want[netip.PrefixFrom(c.Address, 128)]
			}
		}
		node := h.cluster.Nodes[h.random.IntN(len(h.cluster.Nodes))]
		Until(h.T, fmt.Sprintf("after %s, the query %v gives what the clients hold", after, q.args), func(ctx context.Context) error {
			got, err := h.ask(ctx, node, q.args)
			if err == nil && !maps.Equal(got, want) {
				err = fmt.Errorf("it gives\n%v\nwant\n%v", got, want)
				if h.traceless && len(got) > len(want) {
					_, forgot := h.cluster.command(ctx, node, "sources", "forget", source, "--missing", "--cluster", node.GRPC)
					err = errors.Join(err, forgot)
				}
			}
			return errors.Join(err, h.agent.Awake())
		})
	}
}

// ask returns the DUID and the remote-id of each lease that a query gives.
func (h *history) ask(ctx context.Context, n *Node, args []string) (map[netip.Prefix]string, error) {
	out, err := h.cluster.command(ctx, n, slices.Concat([]string{"query"}, args, []string{"--relay-data", "--json", "--server", n.Leasequery})...)
	exit, ended := errors.AsType[*exec.ExitError](err)
	if nothing := ended && (exit.ExitCode() == 3 || strings.Contains(err.Error(), "NotConfigured")); err != nil && !nothing {
		return nil, err
	}
	got := map[netip.Prefix]string{}
	for d := json.NewDecoder(bytes.NewReader(out)); ; {
		var q struct {
			queried
			DUID string
		}
		if err := d.Decode(&q); errors.Is(err, io.EOF) {
			return got, nil
		} else if err != nil {
			return nil, fmt.Errorf("read the answer: %w", err)
		}
		text := strings.ReplaceAll(q.DUID, ":", "") + " at "
		for _, level := range q.Relay.Levels {
			for _, o := range level.Options {
				if o.Code == 37 {
					text += o.Data[8:] // behind the enterprise number
				}
			}
		}
		for _, a := range q.Addresses {
			got[netip.PrefixFrom(a.Address, 128)] = text
		}
		for _, p := range q.Prefixes {
			got[p.Prefix] = text
		}
	}
}

// calm waits until `leasehold sources` shows no trouble.
func (s *scene) calm() {
	s.Helper()
	Until(s.T, "the source has no trouble", func(ctx context.Context) error {
		var out struct {
			Sources []struct{ Agents []struct{ Trouble string } }
		}
		text, err := s.cluster.command(ctx, s.cluster.Nodes[0], "sources", "--json", "--cluster", s.cluster.GRPC())
		if err == nil {
			err = json.Unmarshal(text, &out)
		}
		if err == nil && (len(out.Sources) != 1 || len(out.Sources[0].Agents) != 1 || out.Sources[0].Agents[0].Trouble != "") {
			err = errors.New(string(text))
		}
		return err
	})
}
