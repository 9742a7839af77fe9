package database

import (
	"context"
	"errors"

	"github.com/leasehold/leasehold/feed/kea/internal/sqllog"
)

// CompareHosts returns a warning if Kea's configuration, as Check has read it, has another host or port than the URL; else "".
func (in *Input) CompareHosts() string {
	l, _ := sqllog.ParseURL(in.config.URL) // Check reports the error
	return in.watcher.Links.Database.CompareHosts(l.Hosts)
}

// Check does what a session does up to the first event of the log, and sends nothing. The error has a sqllog.SetupError if the server lacks a setting
// or a right. warning is that of sqllog.Server.
func (in *Input) Check(ctx context.Context) (warning string, err error) {
	family, err := in.learnFamily(ctx)
	if err != nil {
		return "", err
	}
	s := &session{Input: in}
	if s.login, err = in.config.readLogin(in.kea.Log); err != nil {
		return "", err
	}
	if _, _, err := in.describeKea(ctx, s.login); err != nil {
		return "", err
	}
	host, err := connect(ctx, s.login, family)
	if err != nil {
		return "", err
	}
	s.conn, warning = host.conn, host.server.Warning
	defer s.conn.Close()
	snapshot, err := s.openSnapshot(ctx)
	if err != nil {
		return warning, err
	}
	defer snapshot.Close()
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	if err := snapshot.Follow(ctx, firstEvent{cancel}); !errors.Is(context.Cause(ctx), errLogBegins) {
		return warning, err
	}
	return warning, nil
}

var errLogBegins = errors.New("the server sends its log")

// firstEvent is a sqllog.Handler that stops the log as soon as it begins.
type firstEvent struct{ stop context.CancelCauseFunc }

func (firstEvent) Change(*sqllog.Change) error { return nil }
func (firstEvent) Commit() error               { return nil }
func (f firstEvent) Reach(sqllog.Position)     { f.stop(errLogBegins) }
