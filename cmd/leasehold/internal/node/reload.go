package node

import (
	"context"
	"errors"
	"log/slog"
	"os"
	"strings"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/leasehold/leasehold/cluster/audit"
	"github.com/leasehold/leasehold/cmd/leasehold/internal/config"
	"github.com/leasehold/leasehold/cmd/leasehold/internal/daemon"
	"github.com/leasehold/leasehold/protocol/starttls"
)

// configOrigin has the file and the command-line settings that a reload reads again, and the log level that a reload can change.
type configOrigin struct {
	file  string
	sets  []string
	level slog.LevelVar // of the log
}

// loadCredentials reads the TLS files for relays. It returns nil if TLS is off.
func loadCredentials(cfg config.TLS, registry prometheus.Registerer, log *slog.Logger) (*starttls.Credentials, error) {
	if cfg.Mode == config.TLSOff {
		return nil, nil
	}
	return starttls.Load(cfg.Files(), log.With("part", "tls"), starttls.NewMetrics(registry))
}

// reloadOnHangup reads the configuration and the files of TLS again at each SIGHUP, until ctx ends.
func (n *Process) reloadOnHangup(ctx context.Context, hangup <-chan os.Signal) {
	for {
		select {
		case <-hangup:
			n.reloadTLS()
			n.reload(ctx, *n.currentCfg.Load())
		case <-ctx.Done():
			return
		}
	}
}

// reloadTLS reads the TLS files again. It is separate from reload, so that an error in the configuration does not block a new certificate.
func (n *Process) reloadTLS() {
	n.security.reload(n.log)
	if n.tls == nil {
		return
	}
	if err := n.tls.Reload(); err != nil {
		n.log.Error("SIGHUP: cannot load TLS files; using the previous ones", "error", err)
		return
	}
	n.log.Info("SIGHUP: reloaded TLS files")
}

// reload reads the configuration again, and applies the settings that can change while the node runs. It applies all of them or none.
func (n *Process) reload(ctx context.Context, now config.Config) {
	next, warnings, err := config.Load(n.origin.file, n.origin.sets)
	if err == nil {
		err = n.reloadSecurity(ctx, &now, &next)
	}
	if err == nil {
		err = n.enforceFile(&next)
	}
	if err != nil {
		n.reloadError.Store(new(strings.ToValidUTF8(err.Error(), "?")))
		n.logConfigErrors(err)
		return
	}
	n.reloadError.Store(nil)
	for _, w := range warnings {
		n.log.Warn("configuration", "file", n.origin.file, "problem", w.String())
	}
	n.origin.level.Set(daemon.LevelOf(next.Log))
	taken := []string{}
	for _, c := range next.Changes(&now) {
		if c.Effect == config.AtOnce {
			taken = append(taken, c.Key)
		}
	}
	n.security.audit.Write(audit.Record{Node: n.cfg.Name, Action: audit.Reload, On: strings.Join(taken, ", ")})
	for _, c := range next.Changes(&n.cfg) { // compared with the start, so that each reload warns until the change is in effect
		switch c.Effect {
		case config.AtStart:
			n.log.Warn("SIGHUP: " + c.Key + " changed; it takes effect at the next start")
		case config.AtFounding:
			n.log.Warn("SIGHUP: " + c.Key + " changed; it takes effect only when a cluster is created, and not in this one")
		}
	}
	n.log.Info("SIGHUP: reloaded the configuration", "file", n.origin.file, "changed", taken)
}

// logConfigErrors logs why the new configuration was refused, with one line for each error.
func (n *Process) logConfigErrors(err error) {
	const text = "SIGHUP: the configuration has an error; using the previous one"
	var mistakes *config.Error
	if !errors.As(err, &mistakes) {
		n.log.Error(text, "file", n.origin.file, "error", err)
		return
	}
	for _, p := range mistakes.Problems {
		n.log.Error(text, "file", mistakes.File, "problem", p.String())
	}
}
