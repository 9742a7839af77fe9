package certfolder

import (
	"fmt"
	"os"
	"path/filepath"

	"github.com/leasehold/leasehold/cluster/membership"
)

// GossipKeys is the name of the file with the keys by which nodes find each other.
const GossipKeys = "gossip.keys"

// NewGossipKeys makes that file, with a first key, and the folder. It returns the file's path.
func (f Folder) NewGossipKeys() (string, error) {
	if err := os.MkdirAll(string(f), 0o700); err != nil {
		return "", fmt.Errorf("make the folder of the key: %w", err)
	}
	path := filepath.Join(string(f), GossipKeys)
	return path, WriteNew(path, []byte(membership.NewKey()+"\n"), 0o600)
}
