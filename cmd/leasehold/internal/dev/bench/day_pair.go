package bench

import (
	"bufio"
	"bytes"
	"context"
	"fmt"
	"io"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"google.golang.org/grpc"

	"github.com/leasehold/leasehold/cmd/leasehold/internal/cli"
	adminv1 "github.com/leasehold/leasehold/proto/admin/v1"
)

// The times of a customer's lease, in seconds.
const dayValid, dayRenewal = 7200, 1800

// keaPair writes the lease files of two Kea servers with the same customers. An agent's process follows each file.
type keaPair struct {
	name, header      string
	subnets4          string // the subnets in the configuration of a DHCPv4 pair
	customers, leases int
	lines             func(out io.Writer, customer int, expire int64) error

	order  []int // the customers, as they renew
	files  []*os.File
	agents []*otherServer
}

// start writes the files into dir, with the renewals of the last half hour, and starts the agents. Call stop also if it fails.
func (p *keaPair) start(m *benchRun, dir string) error {
	servers := []string{"a", "b"}
	for _, server := range servers {
		file, err := os.Create(filepath.Join(dir, p.name+server+".csv"))
		if err != nil {
			return err
		}
		p.files = append(p.files, file)
	}
	out, first := bufio.NewWriter(io.MultiWriter(p.files[0], p.files[1])), time.Now().Unix()-dayRenewal
	fmt.Fprintln(out, p.header)
	p.order = rand.New(rand.NewPCG(1, 1)).Perm(p.customers)
	for i, customer := range p.order {
		if err := p.lines(out, customer, first+int64(i)*dayRenewal/int64(p.customers)+dayValid); err != nil {
			return err
		}
	}
	if err := out.Flush(); err != nil {
		return err
	}
	for i, server := range servers {
		args := []string{"feed", "kea", "--leases", p.files[i].Name(), "--source", p.name, "--instance", server, "--log", "warn",
			"--cluster", strings.Join(m.feedConfig(p.name).Cluster, ","), "--cluster-cert", "", "--cluster-key", "", "--cluster-ca", ""}
		if p.subnets4 != "" {
			config := filepath.Join(dir, p.name+server+".json")
			text := fmt.Appendf(nil, `{"Dhcp4": {"store-extended-info": true, "valid-lifetime": %d, "lease-database": {"type": "memfile", "name": %q}, "subnet4": [%s]}}`,
				dayValid, p.files[i].Name(), p.subnets4)
			if err := os.WriteFile(config, text, 0o644); err != nil {
				return err
			}
			args = append(args, "--kea-config", config)
		}
		agent, err := m.newOtherServer(nil, m.Binary, args...)
		if err != nil {
			return err
		}
		agent.cmd.Dir = "" // the path of the binary may be relative
		if err := agent.start(); err != nil {
			return err
		}
		p.agents = append(p.agents, agent)
	}
	return nil
}

func (p *keaPair) stop() {
	for _, agent := range p.agents {
		agent.stop()
	}
	for _, file := range p.files {
		file.Close()
	}
}

// await waits until the cluster has all leases from both agents.
func (p *keaPair) await(m *benchRun) error {
	call := &cli.AdminCall{Cluster: m.feedConfig(p.name).Cluster, Timeout: time.Minute}
	for i, agent := range p.agents {
		err := agent.await(m.ctx, func() bool {
			var r *adminv1.SourcesResponse
			err := call.Ask(m.ctx, func(ctx context.Context, conn grpc.ClientConnInterface) (err error) {
				r, err = adminv1.NewAdminClient(conn).Sources(ctx, &adminv1.SourcesRequest{})
				return err
			})
			return err == nil && slices.ContainsFunc(r.GetSources(), func(s *adminv1.Source) bool {
				return s.Name == p.name && s.Bindings == uint64(p.leases) && !s.Resyncing && s.Doubt == "" && len(s.Agents) > i && s.Agents[i].ResyncAgeMs != nil
			})
		})
		if err != nil {
			return fmt.Errorf("wait for the agent of %s: %w", p.files[i].Name(), err)
		}
	}
	return nil
}

// give appends a customer's leases to both files.
func (p *keaPair) give(customer int) error {
	var lines bytes.Buffer
	if err := p.lines(&lines, customer, time.Now().Unix()+dayValid); err != nil {
		return err
	}
	_, err := lines.WriteTo(io.MultiWriter(p.files[0], p.files[1]))
	return err
}

// renew lets each customer renew each half hour, until ctx ends.
func (p *keaPair) renew(ctx context.Context) error {
	return atRate(ctx, float64(p.customers)/dayRenewal, func(from, to int) (err error) {
		for i := from; i < to && err == nil; i++ {
			err = p.give(p.order[i%p.customers])
		}
		return err
	})
}
