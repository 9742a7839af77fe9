package agent

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/leasehold/leasehold/cmd/leasehold/internal/config"
	"github.com/leasehold/leasehold/feed"
	"github.com/leasehold/leasehold/feed/kea"
	"github.com/leasehold/leasehold/feed/leasetest"
	"github.com/leasehold/leasehold/internal/test/errtest"
	"github.com/leasehold/leasehold/internal/test/slowtest"
	ingestv1 "github.com/leasehold/leasehold/proto/ingest/v1"
)

// proving is a source with a proof that no default gives.
type proving struct{ feed.Reporter }

func (proving) Look(context.Context, *ingestv1.Look) feed.Proof {
	return feed.Proof{Began: time.Unix(1, 0)}
}

// TestLeaseFileMountedAlone: Kea and dhcpd replace their files, dnsmasq does not. A single reading of Kea's file then removes no lease.
func TestLeaseFileMountedAlone(t *testing.T) {
	slowtest.Skip(t)
	const inside = "LEASEHOLD_TEST_OWN_MOUNTS"
	if os.Getenv(inside) == "" {
		again := exec.Command(os.Args[0], "-test.run=^"+t.Name()+"$")
		again.Env, again.SysProcAttr = append(os.Environ(), inside+"=1"), &syscall.SysProcAttr{Unshareflags: syscall.CLONE_NEWNS}
		if out, err := again.CombinedOutput(); errors.Is(err, os.ErrPermission) {
			t.Skip("needs root, for mounts of its own")
		} else if err != nil {
			t.Fatalf("%v: %s", err, out)
		}
		return
	}
	dir := t.TempDir()
	file, _, err := kea.WriteRecorded(dir)
	mounted := filepath.Join(dir, "the leases")
	if err = errors.Join(err, os.WriteFile(mounted, nil, 0o600), syscall.Mount(file, mounted, "", syscall.MS_BIND, "")); err != nil {
		t.Fatal(err)
	}
	defer func() { _ = syscall.Unmount(mounted, syscall.MNT_DETACH) }() // else the folder cannot be removed, which fails the test
	const want = "mounted alone: mount its folder"
	for _, tc := range []struct {
		source config.Source
		alone  bool
	}{
		{config.Source{Kea: &config.Kea{Leases: file}}, false},
		{config.Source{Kea: &config.Kea{Leases: mounted}}, true},
		{config.Source{ISC: &config.ISC{Leases: mounted}}, true},
		{config.Source{Dnsmasq: &config.Dnsmasq{Leases: mounted}}, false},
	} {
		var log strings.Builder
		logger := slog.New(slog.NewTextHandler(&log, nil))
		opened, err := openSource(tc.source, nil, nil, nil, logger)
		errtest.Must(t, err)
		trouble := watchMount(opened.source, tc.source, logger).(feed.Reporter).Condition().Trouble
		if p := feed.Look(t.Context(), watchMount(proving{}, tc.source, logger), nil); p.Began.Equal(time.Unix(1, 0)) == tc.alone || p.Began.IsZero() != tc.alone {
			t.Errorf("%+v: %+v", tc.source, p)
		}
		refused, _ := CheckFiles(t.Context(), &config.Feeder{Sources: []config.Source{tc.source}})
		for _, text := range []string{trouble, log.String(), fmt.Sprint(refused)} {
			if strings.Contains(text, want) != tc.alone {
				t.Errorf("%+v: %q", tc.source, text)
			}
		}
	}
	for path, statements := range map[string]int{file: 1, mounted: 0} {
		once, err := kea.NewMemfile(kea.Config{Files: []string{path}, ShiftTimes: true})
		errtest.Must(t, err)
		sink := leasetest.NewSink(time.Time{})
		if err := once.Run(t.Context(), sink); err != nil || sink.Seen().Resyncs != statements || len(sink.Seen().Leases) == 0 {
			t.Errorf("%s, read once: %d full statements, %d leases, error %v", path, sink.Seen().Resyncs, len(sink.Seen().Leases), err)
		}
	}
}
