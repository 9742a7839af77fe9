package bench

import (
	"context"
	"errors"
	"fmt"
	"net/netip"
	"sync"
	"time"

	"github.com/leasehold/leasehold/cmd/leasehold/internal/cli"
	"github.com/leasehold/leasehold/cmd/leasehold/internal/nodeclient"
	"github.com/leasehold/leasehold/fsm/binding"
	adminv1 "github.com/leasehold/leasehold/proto/admin/v1"
)

// findRate is the number of UDP queries per second that a node gets while `leasehold find` is measured.
const findRate = 5000

// measureFind measures searches that read all leases of one node, and how long that node takes to answer relays meanwhile.
func (m *benchRun) measureFind() error {
	if err := m.fill(m.Bindings); err != nil {
		return err
	}
	source, err := m.leases(m.filled)
	if err != nil {
		return err
	}
	c := source.Client(0)
	for i := 1; c.DUID[1] != 1; i++ { // choose a client with a DUID-LLT, because no index covers the MAC address in it
		c = source.Client(i)
	}
	mac := binding.FormatDUID(c.DUID[len(c.DUID)-6:])
	for _, x := range []struct{ key, name, text string }{{"mac", "MAC address", mac}, {"text", "part of a remote-id", string(c.RemoteID[5:])}} {
		var took, indexed samples
		for range turns {
			t, err := m.search(m.ctx, x.text)
			i, indexErr := m.search(m.ctx, c.Address.String())
			if err := errors.Join(err, indexErr); err != nil {
				return err
			}
			took, indexed = append(took, t), append(indexed, i)
		}
		m.note(row("find."+x.key, fmt.Sprintf("find by %s among %d leases", x.name, m.filled), took.median(), "ms", indexed.median(), "find by address, which uses an index"))
	}
	return m.udpWhileSearching(mac)
}

// search returns how many milliseconds the first node takes to find a text.
func (m *benchRun) search(ctx context.Context, text string) (float64, error) {
	begin := time.Now()
	r, err := nodeclient.Find(ctx, &cli.AdminCall{Cluster: m.cluster.GRPC()[:1], Timeout: time.Minute}, &adminv1.FindRequest{Text: text})
	if err == nil && (len(r.GetClients()) == 0 || r.GetCutShort() != "") {
		err = fmt.Errorf("find %s: %d clients; cut short: %q", text, len(r.GetClients()), r.GetCutShort())
	}
	return ms(time.Since(begin)), err
}

// udpWhileSearching measures queries over UDP while the node searches continuously. The reference is the same queries without searches.
func (m *benchRun) udpWhileSearching(text string) error {
	queries, err := m.udpQueries()
	if err != nil {
		return err
	}
	server, err := netip.ParseAddrPort(m.cluster.Nodes[0].LeasequeryUDP)
	if err != nil {
		return err
	}
	var busy, idle pacedTurns
	for range turns {
		alone, err := udpPaced(m.ctx, server, queries, findRate, referenceTime/2)
		if err != nil {
			return err
		}
		var searcher sync.WaitGroup
		var searchErr error
		end := time.Now().Add(referenceTime / 2)
		searcher.Go(func() {
			for searchErr == nil && time.Now().Before(end) {
				_, searchErr = m.search(m.ctx, text)
			}
		})
		beside, err := udpPaced(m.ctx, server, queries, findRate, referenceTime/2)
		searcher.Wait()
		if err := errors.Join(err, searchErr); err != nil {
			return err
		}
		busy, idle = append(busy, beside), append(idle, alone)
	}
	b, i := busy.all(), idle.all()
	note := fmt.Sprintf("the same without searches; %.2f %% of the queries lost with them, %.2f %% without", 100*b.lost, 100*i.lost)
	for _, percent := range []int{50, 99} {
		name := fmt.Sprintf("UDP, by address, %d queries/s while the node searches all the time, p%d", findRate, percent)
		m.note(row(fmt.Sprint("find.udp.p", percent), name, b.ms(percent), "ms", i.ms(percent), note))
	}
	return nil
}
