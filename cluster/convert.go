package cluster

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"time"

	"github.com/leasehold/leasehold/cluster/internal/storage"
	"github.com/leasehold/leasehold/fsm"
)

// convertIfOld converts a data directory whose format level is below fsm.FloorLevel. It does so only if the node is its cluster's only member. In a larger
// cluster it returns an error, because each member would reach a different state by its own conversion: see fsm.ErrOld.
func convertIfOld(cfg Config, log *slog.Logger) error {
	plan, err := storage.ReadRecoveryPlan(cfg.DataDir)
	if err != nil {
		return err
	}
	if plan == nil {
		if isOld, err := checkFormat(cfg.DataDir, log); !isOld || err != nil {
			return err
		}
	} else if !plan.IsConversion() {
		return nil // an operator has begun this recovery, and must finish it
	}
	log.Warn("converting the data of an older release", "data_dir", cfg.DataDir)
	began := time.Now()
	r := Recovery{DataDir: cfg.DataDir, Name: cfg.Name, RaftAddress: cfg.RaftAddress, GRPCAddress: cfg.GRPCAddress, keepsID: true}
	done, err := Recover(context.Background(), r, log) // Recover needs no timeout here, because it calls no other node.
	if err != nil {
		return fmt.Errorf("convert the data of an older release: %w", err)
	}
	log.Warn("converted the data; agents send all leases again by themselves, but push the leases of scripts again",
		"copy_of_old_data", done.Backup, "took", time.Since(began).Round(time.Millisecond))
	return nil
}

// checkFormat reports whether a data directory needs a conversion. If this node must not convert the directory, the error says why. checkFormat writes
// nothing.
func checkFormat(dir string, log *slog.Logger) (isOld bool, err error) {
	old := storage.CheckFormat(dir)
	if !errors.Is(old, fsm.ErrOld) {
		return false, nil // if the data is damaged, a later step of the node's start reports the damage and how to repair it
	}
	id, st, err := storage.OpenReadOnly(dir, log)
	if err != nil {
		return true, err
	}
	i, err := inspect(id, st)
	if err := errors.Join(err, st.Close()); err != nil {
		return true, fmt.Errorf("inspect %q: %w", dir, err)
	}
	if len(i.Members) == 1 && i.Members[0].ID == i.NodeID {
		return true, nil
	}
	return true, fmt.Errorf("cannot start with %q: %w. Nothing was changed. Take the first way that fits (docs/upgrade.md):\n"+
		"If the other nodes run, and their leader has this version: %s\n"+
		"Without an outage: run release %s on this node, and on all older ones. When the cluster has format level %d, "+
		"type `leasehold snapshot save FILE --cluster NODE` for each of them. Then upgrade again, the leader last\n"+
		"With an outage: stop and upgrade all nodes. Find the one with the newest log: `leasehold recover inspect`. "+
		"Run `leasehold recover` only there, or leases are lost. Let the others join with empty data directories",
		dir, old, storage.JoinAgainHint(dir), fsm.FloorRelease, fsm.FloorLevel)
}
