package agent

import (
	"context"
	"errors"
	"log/slog"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"strings"
	"testing"
	"time"

	"github.com/leasehold/leasehold/cmd/leasehold/internal/config"
	"github.com/leasehold/leasehold/feed"
	"github.com/leasehold/leasehold/internal/host"
	"github.com/leasehold/leasehold/internal/test/errtest"
	ingestv1 "github.com/leasehold/leasehold/proto/ingest/v1"
)

// quietSource is a source that has a notice of its own.
type quietSource struct{ feed.Source }

func (quietSource) Condition() feed.Condition { return feed.Condition{Notice: "set x"} }

// TestKeaStops: an agent that only follows the lease file says when Kea stops, but not during a restart, nor of a Kea that it never saw.
func TestKeaStops(t *testing.T) {
	var log strings.Builder
	runs, now := false, time.Unix(1e9, 0)
	k := watchKea(quietSource{}, config.Source{Kea: &config.Kea{Leases: "/l"}}, nil, slog.New(slog.NewTextHandler(&log, nil))).(*keaProcess)
	k.runs = func() bool { return runs }
	for i, step := range []struct{ runs, told bool }{{false, false}, {false, false}, {false, false},
		{true, false}, {false, false}, {false, false}, {false, false}, // kea-dhcp6 -t
		{true, false}, {true, false}, {false, false}, {true, false}, // a restart
		{false, false}, {false, true}, {true, true}, {false, true}, {false, true}, {true, true}, {true, false}} {
		runs, now = step.runs, now.Add(keaCheckInterval)
		for range 2 { // the second is soon after the first, and looks at nothing
			if got := k.stopped(now); got != step.told {
				t.Errorf("step %d: stopped %v, want %v", i, got, step.told)
			}
		}
	}
	if text := log.String(); strings.Count(text, "\n") != 2 || !strings.Contains(text, "level=WARN msg=\""+keaStopped) || !strings.Contains(text, "a kea-dhcp6 runs on this machine again") {
		t.Errorf("log:\n%s", text)
	}
	k.checkedAt, k.running = time.Now().Add(time.Hour), false
	if got, want := k.Condition().Notice, "set x; "+keaStopped; got != want {
		t.Errorf("notice %q, want %q", got, want)
	}
	if got := k.Condition().OtherNotice; got != "set x" {
		t.Errorf("the notice beside that of the stopped Kea is %q", got)
	}
	asked := config.Kea{Leases: "/l"}
	if _, watched := watchKea(quietSource{}, config.Source{Kea: &asked}, new(host.Host), nil).(*keaProcess); watched {
		t.Error("the processes of this machine are watched for a Kea on another host")
	}
	asked.Control.URL = "unix:/s"
	if _, watched := watchKea(quietSource{}, config.Source{Kea: &asked}, nil, nil).(*keaProcess); watched {
		t.Error("a Kea that can be asked says itself whether it runs")
	}
}

// TestKeaIsSeen: a process counts as Kea by the name of its program.
func TestKeaIsSeen(t *testing.T) {
	if runtime.GOOS != "linux" {
		t.Skip("needs /proc")
	}
	cat, err := exec.LookPath("cat")
	if err != nil {
		t.Skip(err)
	}
	kea := filepath.Join(t.TempDir(), "kea-dhcp6")
	errtest.Must(t, os.Symlink(cat, kea))
	process := exec.Cmd{Path: kea, Args: []string{"cat"}}
	in, err := process.StdinPipe()
	errtest.Must(t, err)
	errtest.Must(t, process.Start())
	if !keaRuns("kea-dhcp6") {
		t.Error("a process kea-dhcp6 runs, and is not seen")
	}
	if err := errors.Join(in.Close(), process.Wait()); err != nil { // cat ends with its input
		t.Error(err)
	}
}

// provingSource is an IPv4 source that always has a proof.
type provingSource struct{ quietSource }

func (provingSource) IPv4() bool { return true }

func (provingSource) Look(context.Context, *ingestv1.Look) feed.Proof {
	return feed.Proof{Began: time.Unix(1, 0)}
}

func TestStoppedKeaProvesNothing(t *testing.T) {
	k := watchKea(provingSource{}, config.Source{Kea: &config.Kea{Leases: "/l"}}, nil, slog.New(slog.DiscardHandler)).(*keaProcess)
	k.checkedAt, k.seen = time.Now().Add(time.Hour), true
	for _, k.running = range []bool{true, false} {
		if p := feed.Look(t.Context(), k, &ingestv1.Look{}); p.Began.Equal(time.Unix(1, 0)) != k.running {
			t.Errorf("Kea runs: %v, proof %+v", k.running, p)
		}
	}
}
