package health

import (
	"context"
	"fmt"
	"maps"
	"net"
	"net/http"
	"net/netip"
	"slices"
	"time"

	"github.com/leasehold/leasehold/internal/notready"
)

// Heartbeat is the longest interval between two lines of /readyz/watch. A reader that gets no line for several intervals can conclude that the
// process hangs.
const Heartbeat = 100 * time.Millisecond

const (
	maxWatchers = 16              // limit of concurrent readers of /readyz/watch, counted separately for local and remote ones
	lineTimeout = 2 * time.Second // write timeout for one line
)

// watch streams the status line of /readyz: immediately, at each change, and at least once per Heartbeat, until the reader disconnects or the
// server stops. When the server stops, the last line reports "not ready".
func (s *Server) watch(w http.ResponseWriter, r *http.Request) {
	places := s.watchers
	if isOwn(r) {
		places = s.own
	}
	select {
	case places <- struct{}{}:
		defer func() { <-places }()
	default:
		answer(w, http.StatusTooManyRequests, "too many watchers\n")
		return
	}
	stream := http.NewResponseController(w)
	if err := stream.SetReadDeadline(time.Time{}); err != nil { // the request's read deadline must not end the stream
		answer(w, http.StatusInternalServerError, "cannot stream over this connection\n")
		return
	}
	maps.Copy(w.Header(), s.header)
	w.Header().Set("Content-Type", "text/plain; charset=utf-8")
	w.Header().Set("Cache-Control", "no-store")
	say := func(why []string) bool {
		if stream.SetWriteDeadline(time.Now().Add(lineTimeout)) != nil {
			return false
		}
		if _, err := w.Write([]byte(line(why))); err != nil {
			return false
		}
		return stream.Flush() == nil
	}
	if s.streamChanges(r.Context(), say) {
		say([]string{notready.Stopping.Reason("the node is shutting down")}) // a write error only means that the reader has gone
	}
}

// isOwn reports whether a request comes from this machine.
func isOwn(r *http.Request) bool {
	from, err := netip.ParseAddrPort(r.RemoteAddr)
	if err != nil {
		return false
	}
	at, _ := r.Context().Value(http.LocalAddrContextKey).(net.Addr)
	to, err := netip.ParseAddrPort(fmt.Sprint(at))
	return from.Addr().Unmap().IsLoopback() || err == nil && to.Addr().Unmap() == from.Addr().Unmap()
}

// streamChanges calls say with the current reasons at each change and each Heartbeat. It returns true if the server stops, and false if ctx
// ends or say fails.
func (s *Server) streamChanges(ctx context.Context, say func(why []string) bool) bool {
	beat := time.NewTicker(Heartbeat)
	defer beat.Stop()
	var last []string
	for due := true; ; {
		changed := s.changed()
		if why := s.reasons(); due || !slices.Equal(why, last) {
			if !say(why) {
				return false
			}
			last = why
		}
		select {
		case <-changed:
			due = false
		case <-beat.C:
			due = true
		case <-ctx.Done():
			return false
		case <-s.ending:
			return true
		}
	}
}

// line formats the status line of /readyz: "ready", or "not ready" with the reasons.
func line(why []string) string { return notready.Line(why) + "\n" }
