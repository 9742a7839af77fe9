package control

import (
	"strings"
	"testing"
	"time"

	"github.com/leasehold/leasehold/feed/kea/internal/input"
)

func TestHowLongARelationshipHasBeenUnusual(t *testing.T) {
	// Kea is asked every 10 s. It is normal (n), waiting (w), syncing (s), alone (a), or has just started (!).
	// Between two polls it stores an old lease (o), or a fresh one (f).
	for polls, want := range map[string]time.Duration{
		"nwswsn":                 0,
		"nwssssssssws":           100 * time.Second,
		"nwsososs":               10 * time.Second,
		"nwsfsfss":               40 * time.Second,
		"nwwwww!w":               10 * time.Second,
		"nawawaw":                50 * time.Second,
		"naaaaaaaww":             10 * time.Second,
		strings.Repeat("!w", 8):  150 * time.Second,
		strings.Repeat("n!w", 8): 10 * time.Second,
	} {
		var c Control
		h := Health{Asked: time.Unix(1e9, 0)}
		for _, poll := range polls {
			if age, stores := map[rune]time.Duration{'o': time.Hour, 'f': 0}[poll]; stores {
				c.NoteStored(h.Asked.Add(-age))
				continue
			}
			if h.Asked = h.Asked.Add(10 * time.Second); poll == '!' {
				h.reloads, h.Reloaded = h.reloads+1, TimeRangeOf(h.Asked, h.Asked, 0)
			}
			s := &haStatus{Mode: "hot-standby"}
			local, remote := &s.Servers.Local, &s.Servers.Remote
			local.State = map[rune]string{'n': s.Mode, 'w': "waiting", '!': "waiting", 's': "syncing", 'a': "partner-down"}[poll]
			remote.LastState, remote.LastScopes = s.Mode, []string{"primary"}
			remote.Interrupted = poll == 'a' || poll == 's'
			h.Pairs = []HARelationship{s.toRelationship()}
			h = c.noteHealth(h)
		}
		if got := time.Duration(h.ReportPairs(new(input.Setup))[0].GetUnusualMs()) * time.Millisecond; got != want {
			t.Errorf("%s: %v, want %v", polls, got, want)
		}
	}
}
