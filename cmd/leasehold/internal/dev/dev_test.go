package dev

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
)

// TestDevChecksLeaseFilesFirst: a misspelt name leaves nothing that the next try would stumble over.
func TestDevChecksLeaseFilesFirst(t *testing.T) {
	dir := filepath.Join(t.TempDir(), "dev")
	_, _, err := inProcess(t, "dev", "--data-dir", dir, "--kea-leases", filepath.Join(t.TempDir(), "wrong.csv"))
	if err == nil || !strings.Contains(err.Error(), "wrong.csv: no such file") || strings.Contains(err.Error(), "source") {
		t.Errorf("error %v", err)
	}
	if _, err := os.Stat(dir); err == nil {
		t.Errorf("%s was made", dir)
	}
}
