package storage

import (
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"uuid"

	"github.com/leasehold/leasehold/cluster/raftlog"
)

// Identity is who a node is, for as long as it keeps its log. It stands beside the log, in identity.json.
type Identity struct {
	NodeID    string `json:"node_id"`              // a UUID: the Raft server id
	ClusterID string `json:"cluster_id,omitempty"` // set once the node has been a member
	HasLog    bool   `json:"has_log,omitempty"`    // set once the node had a Raft log: it may have voted
}

// identityFormat is the format of identity.json that this version writes, and the newest that it reads. The first version wrote none.
const identityFormat = 1

// storedIdentity is what identity.json has.
type storedIdentity struct {
	Format int `json:"format"`
	Identity
}

// LoadIdentity reads the node's identity in its data directory, or makes a new one where there is neither identity nor log.
// It refuses a directory whose recovery was interrupted.
func LoadIdentity(dir string) (Identity, error) {
	if plan, err := ReadRecoveryPlan(dir); err != nil {
		return Identity{}, err
	} else if plan != nil {
		return Identity{}, fmt.Errorf("the recovery of %q was interrupted: run leasehold recover again to finish it", dir)
	}
	id, err := readIdentity(dir)
	if errors.Is(err, fs.ErrNotExist) {
		return newIdentity(dir)
	}
	return id, err
}

// readIdentity reads the node's identity in its data directory. An error wraps fs.ErrNotExist only when it has none.
func readIdentity(dir string) (Identity, error) {
	path := filepath.Join(dir, identityFile)
	b, err := os.ReadFile(path)
	if err != nil {
		return Identity{}, fmt.Errorf("read node identity: %w", err)
	}
	var stored struct {
		Format int `json:"format"` // alone: a newer format may have anything else
	}
	if json.Unmarshal(b, &stored) == nil && stored.Format > identityFormat {
		return Identity{}, fmt.Errorf("read node identity %q: %w: it has format %d, this version reads formats up to %d: run the newer version, and do not change %q",
			path, raftlog.ErrNewer, stored.Format, identityFormat, dir)
	}
	var id Identity
	if err := json.Unmarshal(b, &id); err != nil {
		return Identity{}, fmt.Errorf("read node identity %q: %w: restore the file, or, if other nodes run, %s", path, err, JoinAgainHint(dir))
	}
	if !ValidID(id.NodeID) {
		return Identity{}, fmt.Errorf("read node identity %q: node_id %q is not a UUID: restore the file, or, if other nodes run, %s", path, id.NodeID, JoinAgainHint(dir))
	}
	if id.HasLog || id.ClusterID != "" {
		log := filepath.Join(dir, logFile)
		if _, err := os.Stat(log); errors.Is(err, fs.ErrNotExist) { // not wrapped: the identity is there
			return Identity{}, fmt.Errorf("%q says that node %s has a Raft log, but %q is gone: without its log, the node could vote twice. %s",
				path, id.NodeID, log, repairHint(dir))
		} else if err != nil {
			return Identity{}, fmt.Errorf("look for raft log: %w", err)
		}
	}
	return id, nil
}

func newIdentity(dir string) (Identity, error) {
	for _, name := range []string{logFile, snapshotsDir} {
		if _, err := os.Stat(filepath.Join(dir, name)); err == nil {
			return Identity{}, fmt.Errorf("%q exists but %q does not, so the id of the node is unknown. Restore %[2]q, or, if other nodes run, %s",
				filepath.Join(dir, name), filepath.Join(dir, identityFile), JoinAgainHint(dir))
		}
	}
	if err := makeDir(dir); err != nil {
		return Identity{}, fmt.Errorf("make data directory: %w", err)
	}
	id := Identity{NodeID: uuid.New().String()}
	return id, SaveIdentity(dir, id)
}

// SaveIdentity writes the node's identity so that a crash leaves the old or the new one.
func SaveIdentity(dir string, id Identity) error {
	b, err := json.MarshalIndent(storedIdentity{identityFormat, id}, "", "  ")
	if err != nil {
		return fmt.Errorf("encode node identity: %w", err)
	}
	if err := replaceFile(filepath.Join(dir, identityFile), append(b, '\n')); err != nil {
		return fmt.Errorf("save node identity: %w", err)
	}
	return nil
}

// ValidID reports whether s is a UUID in the one spelling that ids have: lower case, with hyphens. Ids are compared as text.
func ValidID(s string) bool {
	u, err := uuid.Parse(s)
	return err == nil && u.String() == s
}

// hadLog reports whether the identity in the data directory says that the node had a log. An identity that cannot be read is for others to
// report.
func hadLog(dir string) bool {
	var id Identity
	b, err := os.ReadFile(filepath.Join(dir, identityFile))
	return err == nil && json.Unmarshal(b, &id) == nil && (id.HasLog || id.ClusterID != "")
}
