package leasefile

import (
	"context"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/leasehold/leasehold/feed/kea/internal/input"
	"github.com/leasehold/leasehold/internal/test/errtest"
	"github.com/leasehold/leasehold/internal/test/waittest"
)

func TestFileThatKeaDoesNotHaveOpen(t *testing.T) {
	const header = "address,hwaddr,client_id,valid_lifetime,expire,subnet_id,fqdn_fwd,fqdn_rev,hostname,state,user_context,pool_id\n"
	path := filepath.Join(t.TempDir(), "leases.csv")
	errtest.Must(t, os.WriteFile(path, []byte(header), 0o600))
	var restarted atomic.Bool
	f := NewFollower(FollowConfig{Path: path})
	f.Kernel.HasWriter = func(string) (has, known bool) { return restarted.Load(), true }
	f.Kernel.ServerRuns = func(string, bool, string) bool { return true }
	done := make(chan error)
	go func() { done <- f.Read(t.Context(), nil, func(context.Context, input.Message) error { return nil }) }()
	t.Cleanup(func() { <-done })
	waittest.Until(t, "the advice", func() bool { return strings.Contains(f.Problems().Notice(), "restart Kea") })
	if f.Look(t.Context()) {
		t.Error("the file proves something, although Kea writes another one")
	}
	restarted.Store(true)
	if !f.Look(t.Context()) || len(f.Problems()) > 0 {
		t.Errorf("no proof after Kea's restart: %v", f.Problems())
	}
	restarted.Store(false)
	if f.Look(t.Context()) || !strings.Contains(f.Problems().Notice(), "will not persist") {
		t.Errorf("Kea has closed its file for LFC, and cannot open it again: %v", f.Problems())
	}
}

// Without inodes Kea cannot create its next file, and serves on.
func TestMissingFileWarnsOfARestart(t *testing.T) {
	path := filepath.Join(t.TempDir(), "leases.csv")
	f := NewFollower(FollowConfig{Path: path})
	done := make(chan error)
	go func() { done <- f.Read(t.Context(), nil, func(context.Context, input.Message) error { return nil }) }()
	t.Cleanup(func() { <-done })
	waittest.Until(t, "the problem", func() bool { return len(f.Problems()) > 0 })
	if got := f.Problems()[0].Text; !strings.Contains(got, "a restart loses leases") {
		t.Error(got)
	}
}
