package doctor

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"net"
	"os"
	"slices"
	"time"

	"github.com/leasehold/leasehold/cmd/leasehold/internal/cli"
	"github.com/leasehold/leasehold/cmd/leasehold/internal/config"
	"github.com/leasehold/leasehold/cmd/leasehold/internal/diagnose"
	"github.com/leasehold/leasehold/cmd/leasehold/internal/diskspace"
	adminv1 "github.com/leasehold/leasehold/proto/admin/v1"
)

// checkTimeout is how long a program may take to answer, and how long the disk may take for one write.
const checkTimeout = 2 * time.Second

// checkNode checks this machine's node, if it has one.
func (e *examination) checkNode(ctx context.Context, file string) {
	sets := cli.FindSets("server", file)
	cfg, warnings, err := config.Load(file, sets)
	if !e.addConfigFindings(file, append(warnings, cfg.Certificates(time.Now())...), err) {
		return
	}
	own, err := config.LocalNode(file, sets...)
	if err != nil {
		e.addNotChecked(file, "whether this machine's node runs", err.Error())
		return
	}
	findRefusal := func() error { return errors.Join(cli.Refusal(ctx, own.HTTP), cli.Refusal(ctx, own.GRPC)) }
	if err := findRefusal(); err != nil {
		e.addNotRunning("node", "leasehold", err)
		if e.last { // on other systems than Linux, the check holds each port for a moment
			before := len(e.findings)
			e.checkPorts(&cfg)
			if findRefusal() == nil { // the node has started meanwhile, and has taken the ports itself
				e.findings = e.findings[:before]
			}
		}
	} else if cli.CheckReady(ctx, own.HTTP, checkTimeout) == nil {
		return // the cluster reports the other problems, and other nodes would log our test connections
	}
	e.checkDisk(&cfg)
	e.checkPeers(ctx, &cfg)
}

// checkDisk checks the free space in the data directory, and the time of one write to it.
func (e *examination) checkDisk(cfg *config.Config) {
	facts := &adminv1.NodeFacts{Name: cfg.Name}
	facts.DiskFree, facts.SnapshotSize = diskspace.Measure(cfg.DataDir)
	if !slices.ContainsFunc(e.overview.GetFacts(), func(f *adminv1.NodeFacts) bool { return f.GetName() == cfg.Name }) {
		for _, f := range diagnose.Find(&adminv1.Overview{Facts: []*adminv1.NodeFacts{facts}}) {
			if f.GetId() == diagnose.Disk {
				e.findings = append(e.findings, f)
			}
		}
	}
	switch took, err := timeOneWrite(cfg.DataDir); {
	case errors.Is(err, fs.ErrNotExist): // the node creates the directory when it starts
	case errors.Is(err, fs.ErrPermission):
		e.addNotChecked(cfg.DataDir, "a write to the data directory", err.Error())
	case err != nil:
		e.add(diagnose.Disk, &diagnose.Finding{Subject: cfg.Name, Severity: diagnose.Critical, Title: "The data directory cannot be written", Evidence: err.Error()})
	case took > checkTimeout:
		e.add(diagnose.Disk, &diagnose.Finding{Subject: cfg.Name, Title: "The disk of " + cfg.Name + " is slow", Evidence: fmt.Sprintf("one write took %v", took.Round(time.Millisecond))})
	}
}

func timeOneWrite(dir string) (time.Duration, error) {
	f, err := os.CreateTemp(dir, "doctor")
	if err != nil {
		return 0, err
	}
	removed := os.Remove(f.Name()) // at once, so that nothing stays if the command is killed
	begin := time.Now()
	_, err = f.Write(make([]byte, 4096))
	err = errors.Join(removed, err, f.Sync(), f.Close())
	return time.Since(begin), err
}

// checkPeers checks that this machine can connect to the other nodes. It is called if the local node is not ready.
func (e *examination) checkPeers(ctx context.Context, cfg *config.Config) {
	addresses := slices.Clone(cfg.Cluster.Join)
	for _, n := range e.overview.GetStatus().GetNodes() {
		if n.GetName() != cfg.Name {
			addresses = append(addresses, n.GetGrpcAddress(), n.GetRaftAddress())
		}
	}
	errs := make([]chan error, len(addresses))
	for i, address := range addresses {
		errs[i] = make(chan error, 1)
		go func() {
			conn, err := (&net.Dialer{Timeout: checkTimeout}).DialContext(ctx, "tcp", address)
			if err == nil {
				err = conn.Close()
			}
			errs[i] <- err
		}()
	}
	var failed []error
	for i, address := range addresses {
		if err := <-errs[i]; err != nil && address != cfg.Gossip.Listen && address != cfg.Gossip.Advertise {
			failed = append(failed, err)
		}
	}
	if len(failed) > 0 {
		e.add(diagnose.PeerBlocked, &diagnose.Finding{Subject: cfg.Name, Title: "This machine does not reach all ports of the other nodes", Evidence: errors.Join(failed...).Error(),
			Effect: "This node cannot be ready without a majority of the voters.", Cure: "Start these nodes, or open the ports 5470 to 5472 between all nodes."})
	}
}
