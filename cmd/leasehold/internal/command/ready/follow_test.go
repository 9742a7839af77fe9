package ready

import (
	"context"
	"errors"
	"io"
	"net/http"
	"testing"
	"testing/synctest"
	"time"

	"github.com/leasehold/leasehold/cluster"
	"github.com/leasehold/leasehold/internal/notready"
)

// lateNode says that it is ready, and ends the stream a beat and a delay later.
type lateNode struct {
	lease string
	delay time.Duration
}

func (n lateNode) RoundTrip(request *http.Request) (*http.Response, error) {
	r, w := io.Pipe()
	context.AfterFunc(request.Context(), func() { w.CloseWithError(context.Canceled) })
	time.AfterFunc(heartbeat-1, func() { io.WriteString(w, "ready\n") }) // the worst moment: just before a tick
	time.AfterFunc(heartbeat-1+heartbeat+n.delay, func() { w.Close() })
	return &http.Response{StatusCode: http.StatusOK, Header: http.Header{notready.LeaseHeader: {n.lease}}, Body: r}, nil
}

func TestNodeMayBeAsLateAsALeader(t *testing.T) {
	for node, hangs := range map[lateNode]bool{
		{"", cluster.DefaultConfig().LeaderLease}: false, {"", time.Second}: true,
		{"2s", 2 * time.Second}: false, {"2s", 2*time.Second + heartbeat}: true,
	} {
		synctest.Test(t, func(t *testing.T) {
			f := &follower{url: "http://node", silence: defaultSilence, silenceFromLease: true, report: func(readiness, string) {}}
			if err := f.readStream(t.Context(), &http.Client{Transport: node}); errors.Is(err, errSilent) != hangs {
				t.Errorf("lease %q, late by %v: %v", node.lease, node.delay, err)
			}
		})
	}
}
