package bench

import (
	"bufio"
	"bytes"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"time"

	"github.com/leasehold/leasehold/feed/synthetic"
)

// measureKeaFile measures how long `leasehold feed kea --once` takes until a new cluster has acknowledged half of the bindings. The reference is
// the other build, with its own agent; or else the same leases without a file.
func (m *benchRun) measureKeaFile() error {
	n, file := m.Bindings/4*2, filepath.Join(m.Dir, "kea-leases6.csv")
	source, err := m.leases(n)
	if err != nil {
		return err
	}
	if err := writeKeaFile(file, source, n/2); err != nil {
		return fmt.Errorf("write a lease file: %w", err)
	}
	builds, reference := m.builds()
	var measured [2][][]Row
	for _, which := range pairOrder() {
		build := builds[min(which, len(builds)-1)]
		err := build.withNewCluster(m.ctx, func(c *benchRun) (err error) {
			begin := time.Now()
			if which < len(builds) {
				err = c.feedKeaFile(file)
			} else {
				_, err = c.feed(m.ctx, "ladder", source)
				reference = "the same leases, generated in memory"
			}
			took := time.Since(begin).Seconds()
			m.Say("%s: %.1f s", build.Binary, took)
			measured[which] = append(measured[which], []Row{row("kea-file", fmt.Sprintf("Kea's file with %d leases, until all are acknowledged", n), took, "s", 0, "")})
			return err
		})
		if err != nil {
			return err
		}
	}
	m.note(comparePairs(measured, reference)[0])
	return os.Remove(file)
}

func (m *benchRun) feedKeaFile(file string) error {
	agent := exec.CommandContext(m.ctx, m.Binary, "feed", "kea", "--once", "--leases", file, "--source", "ladder",
		"--cluster", m.cluster.Nodes[m.led.leader].GRPC, "--cluster-cert", "", "--cluster-key", "", "--cluster-ca", "")
	if out, err := agent.CombinedOutput(); err != nil {
		return fmt.Errorf("feed Kea's file: %w: %s", err, bytes.TrimSpace(out))
	}
	return nil
}

// writeKeaFile writes a lease file with the first clients of source.
func writeKeaFile(path string, source *synthetic.Source, clients int) error {
	file, err := os.Create(path)
	if err != nil {
		return err
	}
	out, expire := bufio.NewWriter(file), time.Now().Unix()+86400
	fmt.Fprintln(out, keaHeader)
	for i := range clients {
		c := source.Client(i)
		if err := writeKeaClient(out, c, source.Relay(c.Relay), 86400, expire); err != nil {
			return errors.Join(err, file.Close())
		}
	}
	return errors.Join(out.Flush(), file.Close())
}
