package membership

import (
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"

	"github.com/leasehold/leasehold/internal/atomicfile"
)

// maxPeersFile is the largest peers file that is read, in octets.
const maxPeersFile = 1 << 20

// peersFormat is the format number that this version writes to the peers file, and the highest that it reads. The first release
// wrote no number and expects a plain list of peers, so the number is stored in each list element.
const peersFormat = 1

// storedPeer is one element of the peers file.
type storedPeer struct {
	Format int `json:"format"`
	Peer
}

// readPeers reads the last known peers from the file at path. A missing file means no peers.
func readPeers(path string) ([]Peer, error) {
	info, err := os.Stat(path)
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	} else if err != nil {
		return nil, fmt.Errorf("read known peers: %w", err)
	}
	if info.Size() > maxPeersFile {
		return nil, fmt.Errorf("read known peers %q: %d octets, want at most %d", path, info.Size(), maxPeersFile)
	}
	b, err := os.ReadFile(path)
	if err != nil {
		return nil, fmt.Errorf("read known peers: %w", err)
	}
	if format := formatOf(b); format > peersFormat {
		return nil, fmt.Errorf("read known peers %q: written by a newer version: it has format %d, this version reads formats up to %d", path, format, peersFormat)
	}
	var peers []Peer
	if err := json.Unmarshal(b, &peers); err != nil {
		return nil, fmt.Errorf("read known peers %q: %w", path, err)
	}
	return peers, nil
}

// formatOf returns the highest format number in a peers file, at the top level or in a list element; 0 if there is none.
func formatOf(b []byte) int {
	type format struct{ Format int }
	var whole format
	var each []format
	if json.Unmarshal(b, &whole) != nil && json.Unmarshal(b, &each) != nil {
		return 0 // readPeers reports the syntax error
	}
	for _, e := range each {
		whole.Format = max(whole.Format, e.Format)
	}
	return whole.Format
}

// writePeers writes the peers to a temporary file and renames it to path. It does not sync: peers that are lost in a crash are
// found again.
func writePeers(path string, peers []Peer) error {
	stored := make([]storedPeer, len(peers))
	for i, p := range peers {
		stored[i] = storedPeer{peersFormat, p}
	}
	b, err := json.MarshalIndent(stored, "", "  ")
	if err != nil {
		return fmt.Errorf("encode known peers: %w", err)
	}
	if err := atomicfile.Write(path, append(b, '\n'), 0o640); err != nil {
		return fmt.Errorf("write known peers: %w", err)
	}
	return nil
}
