package storage

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"

	"github.com/leasehold/leasehold/fsm"
)

// divergedFile is in the data directory of a node that took itself out: it says why. While it is there the node does not start.
const divergedFile = "diverged.txt"

// CheckNotDiverged refuses a data directory whose node has taken itself out of service, because its state differed from that of the others.
func CheckNotDiverged(dir string) error {
	why, err := os.ReadFile(filepath.Join(dir, divergedFile))
	switch {
	case errors.Is(err, fs.ErrNotExist):
		return nil
	case err != nil:
		return fmt.Errorf("check whether the node has diverged: %w", err)
	}
	return fmt.Errorf("node has %w: %s; %s says: %.1000s", fsm.ErrDiverged, JoinAgainHint(dir), divergedFile, why)
}

// MarkDiverged notes in the data directory why its node has taken itself out of service.
func MarkDiverged(dir string, why error) error {
	return replaceFile(filepath.Join(dir, divergedFile), []byte(why.Error()+"\n"))
}
