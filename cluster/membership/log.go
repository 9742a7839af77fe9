package membership

import (
	"context"
	"log"
	"log/slog"
	"net"
	"strings"
)

// lines turns memberlist's lines, "[WARN] memberlist: text", into slog records.
type lines struct {
	to     *slog.Logger
	sealed bool // gossip is encrypted; memberlist does not know that, and warns wrongly
}

func stdLogger(to *slog.Logger, sealed bool) *log.Logger { return log.New(lines{to, sealed}, "", 0) }

// Write converts one line of memberlist's log to a slog record.
func (l lines) Write(b []byte) (int, error) {
	text, level := strings.TrimSpace(string(b)), slog.LevelInfo
	for _, p := range []struct {
		prefix string
		level  slog.Level
	}{
		{"[DEBUG] ", slog.LevelDebug}, {"[INFO] ", slog.LevelInfo}, {"[WARN] ", slog.LevelWarn},
		{"[ERR] ", slog.LevelError}, {"[ERROR] ", slog.LevelError},
	} {
		if rest, ok := strings.CutPrefix(text, p.prefix); ok {
			text, level = rest, p.level
			break
		}
	}
	if strings.Contains(text, errForeign.Error()) || strings.Contains(text, errDropped.Error()) { // Foreign and drop report these
		level = slog.LevelDebug
	}
	if strings.HasSuffix(text, net.ErrClosed.Error()) { // the node stops
		level = slog.LevelDebug
	}
	if l.sealed && strings.HasSuffix(text, "without encryption!") {
		level = slog.LevelDebug
	}
	// These warnings are harmless. A peer missed this node for a moment, or restarted with outdated information about it; or a name
	// has several addresses, and one of them belonged to another node.
	if level == slog.LevelWarn && (strings.Contains(text, "Refuting a") || strings.Contains(text, "Got ping for unexpected node")) {
		level = slog.LevelInfo
	}
	text, _, _ = strings.Cut(text, " meta:([") // cut off the node's metadata, which is printed as decimal octets
	l.to.Log(context.Background(), level, strings.TrimPrefix(text, "memberlist: "))
	return len(b), nil
}
