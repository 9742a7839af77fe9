package kea

import (
	"embed"
	"fmt"
	"os"
	"path/filepath"
)

//go:embed testdata/kea-3.3/kea-leases6.csv testdata/kea-3.3/kea.conf
var recordedFiles embed.FS

// WriteRecorded writes two sample files into the given folder, and returns their paths: a lease file that was recorded from a real Kea 3.3, and
// that Kea's configuration. The files are for demonstrations.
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
