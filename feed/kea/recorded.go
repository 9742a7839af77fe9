package kea

import (
	"embed"
	"fmt"
	"os"
	"path/filepath"
)

//go:embed testdata/kea-3.3/kea-leases6.csv testdata/kea-3.3/kea.conf
var recordedFiles embed.FS

// WriteRecorded writes a recorded lease file of a real Kea 3.3 and its configuration into folder, and returns their paths. It is for
// demonstrations.
func WriteRecorded(folder string) (leases, config string, err error) {
	leases, config = filepath.Join(folder, "kea-leases6.csv"), filepath.Join(folder, "kea.conf")
	for _, file := range []string{leases, config} {
		text, err := recordedFiles.ReadFile("testdata/kea-3.3/" + filepath.Base(file))
		if err != nil {
			return "", "", fmt.Errorf("read the recorded leases: %w", err)
		}
		if err := os.WriteFile(file, text, 0o644); err != nil {
			return "", "", fmt.Errorf("write the recorded leases: %w", err)
		}
	}
	return leases, config, nil
}
