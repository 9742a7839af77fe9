package cluster_test

import (
	"bytes"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/leasehold/leasehold/cluster"
	"github.com/leasehold/leasehold/cluster/clustertest"
	"github.com/leasehold/leasehold/internal/test/errtest"
	"github.com/leasehold/leasehold/internal/test/slowtest"
)

// TestDamageThatLooksLikeSomethingElse starts a node whose newest snapshot seems to be of a newer version, or has only a wrong checksum.
func TestDamageThatLooksLikeSomethingElse(t *testing.T) {
	slowtest.Skip(t)
	t.Parallel()
	c := clustertest.New(t, clustertest.Options{Config: func(i int, c *cluster.Config) {
		clustertest.SlowElections(i, c)
		smallSnapshots(i, c)
	}})
	m := c.Followers()[0]
	var seq uint64
	fillUntilSnapshots(t, c, m, &seq)
	m.Kill()
	newest := snapshotDirs(t, m.Dir)[0]
	meta, err := os.ReadFile(filepath.Join(newest, "meta.json"))
	errtest.Must(t, err)
	const checksum = `"CRC":"`
	for _, tc := range []struct {
		name, file string
		at         int64
	}{
		{"version", "state.bin", 8},
		{"checksum", "meta.json", int64(bytes.Index(meta, []byte(checksum)) + len(checksum))},
	} {
		t.Run(tc.name, func(t *testing.T) {
			path := filepath.Join(newest, tc.file)
			errtest.Must(t, flip(path, tc.at))
			err := m.TryStart()
			if err == nil {
				c.Until("the node refuses", func() bool { return m.Err() != nil })
				err = m.Err()
			}
			if !strings.Contains(err.Error(), tc.file) || !strings.Contains(err.Error(), "joins again with a new id") {
				t.Errorf("%v; want that it names %s, and what to do", err, tc.file)
			}
			m.Kill()
			errtest.Must(t, flip(path, tc.at))
		})
	}
	m.Start()
	c.WaitReady(m)
	c.RequireSameState()
}
