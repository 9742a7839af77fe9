package cluster

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"hash/crc32"
	"log/slog"
	"os"
	"path/filepath"
	"regexp"
	"testing"
	"time"

	"github.com/leasehold/leasehold/cluster/internal/storage"
	"github.com/leasehold/leasehold/internal/test/errtest"
)

// BreakDisk closes the log under the node, so that its next write fails like that of a broken disk.
func (n *Node) BreakDisk() error { return n.replica.Storage().Close() }

// BreakOffRecovery does a recovery up to where Raft's files have been rewritten and the identity has not.
func BreakOffRecovery(t testing.TB, r Recovery) {
	t.Helper()
	logger := slog.New(slog.DiscardHandler)
	id, st, err := storage.OpenStopped(r.DataDir, logger)
	errtest.Must(t, err)
	p, err := begin(t.Context(), r, id, st)
	if err == nil {
		_, err = rewrite(p, st, logger)
	}
	errtest.Must(t, errors.Join(err, st.Close()))
}

// RepeatSnapshot adds a copy of a snapshot, as the node would have taken it if its wall clock had been ahead.
func RepeatSnapshot(t testing.TB, path string, ahead time.Duration) {
	t.Helper()
	var term, index, ms int64
	if _, err := fmt.Sscanf(filepath.Base(path), "%d-%d-%d", &term, &index, &ms); err != nil {
		t.Fatalf("%q is no snapshot: %v", path, err)
	}
	id := fmt.Sprintf("%d-%d-%d", term, index, ms+ahead.Milliseconds())
	to := filepath.Join(filepath.Dir(path), id)
	errtest.Must(t, os.CopyFS(to, os.DirFS(path)))
	b, err := os.ReadFile(filepath.Join(to, "meta.json"))
	errtest.Must(t, err)
	var meta map[string]json.RawMessage
	errtest.Must(t, json.Unmarshal(b, &meta))
	meta["ID"] = json.RawMessage(`"` + id + `"`)
	if b, err = json.Marshal(meta); err != nil {
		t.Fatal(err)
	}
	errtest.Must(t, writeMeta(to, b))
}

// writeMeta writes the meta.json of a snapshot with its checksum, which leaves out the checksum and the size of the state.
func writeMeta(dir string, meta []byte) error {
	known := regexp.MustCompile(`"CRC":"[^"]*",|,"CRC":"[^"]*"`).ReplaceAll(bytes.TrimSpace(meta), nil)
	known = regexp.MustCompile(`"Size":\d+`).ReplaceAll(known, []byte(`"Size":0`))
	seal := fmt.Appendf(nil, "%08x\n", crc32.Checksum(known, crc32.MakeTable(crc32.Castagnoli)))
	return errors.Join(os.WriteFile(filepath.Join(dir, "meta.json"), meta, 0o600), os.WriteFile(filepath.Join(dir, "meta.crc"), seal, 0o600))
}
