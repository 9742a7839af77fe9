package storage

import (
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"time"

	"github.com/hashicorp/raft"

	"github.com/leasehold/leasehold/cluster/internal/raftlogger"
	"github.com/leasehold/leasehold/internal/atomicfile"
)

// planFile says, in the data directory, that a recovery was begun. While it is there the node does not start.
const planFile = "recovery.json"

// RecoveryPlan is what a recovery will do.
type RecoveryPlan struct {
	OldID   string       `json:"old_id"`
	NewID   string       `json:"new_id"`
	Address string       `json:"address"` // of this node, as the membership carries it
	Backup  string       `json:"backup"`
	Lost    []LostMember `json:"lost,omitempty"` // every other member
}

// LostMember is a member that a recovery gives up.
type LostMember struct {
	ID          string `json:"id"`
	Name        string `json:"name"`
	GRPCAddress string `json:"grpc_address"`
}

// IsConversion reports whether a node has begun this recovery by itself, to convert the data of an older release.
func (p *RecoveryPlan) IsConversion() bool { return p.NewID == p.OldID }

// Servers is the recovered cluster's membership.
func (p *RecoveryPlan) Servers() []raft.Server {
	return []raft.Server{{ID: raft.ServerID(p.NewID), Address: raft.ServerAddress(p.Address), Suffrage: raft.Voter}}
}

func (p *RecoveryPlan) save(dir string) error {
	b, err := json.MarshalIndent(p, "", "  ")
	if err != nil {
		return fmt.Errorf("encode plan of recovery: %w", err)
	}
	if err := replaceFile(filepath.Join(dir, planFile), append(b, '\n')); err != nil {
		return fmt.Errorf("save plan of recovery: %w", err)
	}
	return nil
}

// ReadRecoveryPlan is the plan of a recovery that was interrupted; nil when there is none.
func ReadRecoveryPlan(dir string) (*RecoveryPlan, error) {
	path := filepath.Join(dir, planFile)
	b, err := os.ReadFile(path)
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	} else if err != nil {
		return nil, fmt.Errorf("read plan of recovery: %w", err)
	}
	var p RecoveryPlan
	if err := json.Unmarshal(b, &p); err != nil {
		return nil, fmt.Errorf("read plan of recovery %q: %w", path, err)
	}
	if !ValidID(p.OldID) || !ValidID(p.NewID) || p.Address == "" {
		return nil, fmt.Errorf("read plan of recovery %q: it has no ids or no address: restore %q from the folder before-recovery-… in it, and delete the plan", path, dir)
	}
	return &p, nil
}

// BeginRecovery copies the node's files into a new folder, which it notes in the plan, and then saves the plan.
func (s *Storage) BeginRecovery(p *RecoveryPlan) error {
	p.Backup = filepath.Join(s.dir, "before-recovery-"+time.Now().UTC().Format("20060102T150405.000Z"))
	// The unfinished copy has a fixed name, so each attempt replaces the previous one. Otherwise a node that is killed in each attempt would fill its
	// disk.
	draft := filepath.Join(s.dir, "before-recovery"+unfinished)
	err := os.RemoveAll(draft)
	if err == nil {
		err = backup(s.dir, draft)
	}
	if err == nil {
		err = os.Rename(draft, p.Backup)
	}
	if err != nil {
		return errors.Join(fmt.Errorf("copy the node's files: %w: nothing was changed", err), os.RemoveAll(draft))
	}
	return p.save(s.dir)
}

// Rewrite has Raft put the whole state into a snapshot with the plan's membership, and empty the log. It deletes all older snapshots; the
// backup has them. If the wall clock was fast when one of them was taken, it would otherwise count as newer than the new one.
func (s *Storage) Rewrite(p *RecoveryPlan, machine raft.FSM) (err error) {
	conf := raft.DefaultConfig()
	conf.LocalID, conf.Logger, conf.NoLegacyTelemetry = raft.ServerID(p.NewID), raftlogger.New(s.snapshots.logger, raftlogger.Options{}), true
	_, tr := raft.NewInmemTransport("") // only to write addresses; nothing is sent
	defer func() { err = errors.Join(err, tr.Close()) }()
	old, err := s.snapshots.names()
	if err != nil {
		return err
	}
	newest := min(1, len(old)) // Raft needs this one. It keeps only the two newest, so the older ones go first
	if err := s.snapshots.drop(old[newest:]); err != nil {
		return err
	}
	if err := raft.RecoverCluster(conf, machine, s.log, s.stable, s.snapshots, tr, raft.Configuration{Servers: p.Servers()}); err != nil {
		return fmt.Errorf("rewrite raft log and snapshots: %w", err)
	}
	return s.snapshots.drop(old[:newest])
}

// EndRecovery saves the node's new identity and deletes the plan, so that the node may start again.
func (s *Storage) EndRecovery(id Identity) error {
	if err := SaveIdentity(s.dir, id); err != nil {
		return err
	}
	if err := os.Remove(filepath.Join(s.dir, planFile)); err != nil {
		return fmt.Errorf("end recovery: %w", err)
	}
	return atomicfile.SyncDir(s.dir)
}

// backup copies identity, log and snapshots of a stopped node into a new folder. What is never written again is linked where
// that can be.
func backup(dir, to string) error {
	if err := os.Mkdir(to, 0o750); err != nil {
		return fmt.Errorf("make %q: %w", to, err)
	}
	for _, name := range []string{identityFile, logFile} {
		if err := copyFile(filepath.Join(dir, name), filepath.Join(to, name)); err != nil {
			return err
		}
	}
	from := filepath.Join(dir, snapshotsDir)
	folders := []string{dir, to}
	err := filepath.WalkDir(from, func(path string, d fs.DirEntry, err error) error {
		if err != nil {
			return err
		}
		rel, err := filepath.Rel(dir, path)
		if err != nil {
			return err
		}
		if d.IsDir() {
			folders = append(folders, filepath.Join(to, rel))
			return os.Mkdir(filepath.Join(to, rel), 0o750)
		}
		if os.Link(path, filepath.Join(to, rel)) == nil {
			return nil
		}
		return copyFile(path, filepath.Join(to, rel))
	})
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return fmt.Errorf("copy %q: %w", from, err)
	}
	for _, folder := range folders {
		if err := atomicfile.SyncDir(folder); err != nil {
			return err
		}
	}
	return nil
}
