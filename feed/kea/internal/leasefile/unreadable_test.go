package leasefile_test

import (
	"context"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/leasehold/leasehold/feed/internal/doorbell"
	"github.com/leasehold/leasehold/feed/kea/internal/control"
	"github.com/leasehold/leasehold/feed/kea/internal/input"
	"github.com/leasehold/leasehold/feed/kea/internal/keastate"
	"github.com/leasehold/leasehold/feed/kea/internal/keatest"
	"github.com/leasehold/leasehold/feed/kea/internal/leasefile"
)

// silentBell is the bell of a file that never changes.
type silentBell struct{}

func (silentBell) Close() error { return nil }

func (silentBell) Wait(ctx context.Context, requests <-chan struct{}, most time.Duration) (doorbell.Wakeup, error) {
	select {
	case <-ctx.Done():
		return doorbell.Late, ctx.Err()
	case <-requests:
		return doorbell.Rung, nil
	case <-time.After(most):
		return doorbell.Late, nil
	}
}

// TestUnreadableFileIsListed: Kea's list is asked for at once, then every minute, and for each requested resync.
func TestUnreadableFileIsListed(t *testing.T) {
	for _, c := range []struct{ name, suffix, text, trouble string }{
		{"a failed cleanup", ".1", keatest.Header4, "file does not exist: Kea has renamed it for a cleanup, and has made no new one. If Kea has logged"},
		{"no file", ".other", "", "file does not exist"},
		{"no header", "", "", "no first line"},
	} {
		path := filepath.Join(t.TempDir(), "leases.csv")
		keatest.PutFile(t, path+c.suffix, c.text)
		synctest.Test(t, func(t *testing.T) {
			f := leasefile.NewFollower(leasefile.FollowConfig{Path: path, Lister: true})
			f.NewBell, f.Kernel.ServerRuns = func() leasefile.Bell { return silentBell{} }, func(string, bool, string) bool { return false }
			ctx, cancel := context.WithTimeout(t.Context(), 170*time.Second)
			defer cancel()
			began, requests := time.Now(), input.NewSignal()
			time.AfterFunc(140*time.Second, requests.Raise)
			var seconds []int
			_ = f.Read(ctx, requests, func(_ context.Context, m input.Message) error { // its error is the end of the context
				if keatest.Is[input.ListNeeded](m) {
					seconds = append(seconds, int(time.Since(began).Round(10*time.Second).Seconds()))
				}
				return nil
			})
			if !slices.Equal(seconds, []int{0, 60, 120, 140}) {
				t.Errorf("%s: lists after %v s", c.name, seconds)
			}
			in := fileInput(f, keastate.Config{Control: new(control.Control)})
			in.NoteListed(1)
			<-time.After(2 * leasefile.MaxLag) // on the fake clock
			if l := in.Problems(); len(l) != 1 || !strings.Contains(l[0].Text, c.trouble) {
				t.Errorf("%s: problems %v", c.name, l)
			}
		})
	}
}
