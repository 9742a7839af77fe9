package doctor

import (
	"context"

	"github.com/leasehold/leasehold/cmd/leasehold/internal/agent"
	"github.com/leasehold/leasehold/cmd/leasehold/internal/cli"
	"github.com/leasehold/leasehold/cmd/leasehold/internal/config"
	"github.com/leasehold/leasehold/cmd/leasehold/internal/diagnose"
)

// checkAgent checks this machine's agent, if it has one.
func (e *examination) checkAgent(ctx context.Context, file string) {
	cfg, warnings, err := agent.CheckConfig(ctx, file, cli.FindSets("feed", file))
	if !e.addConfigFindings(file, warnings, err) {
		return
	}
	address, err := config.FromHere(cfg.HTTP.Listen)
	if err != nil {
		e.addNotChecked(file, "whether this machine's agent runs", "it has no http.listen; `systemctl status leasehold-feed` says it")
		return
	}
	if err := cli.Refusal(ctx, address); err != nil {
		e.addNotRunning("agent", "leasehold-feed", err)
	} else if err := cli.CheckReady(ctx, address, checkTimeout); err != nil {
		e.add(diagnose.AgentNotReady, &diagnose.Finding{Subject: "leasehold-feed", Title: "This machine's agent is not ready", Evidence: err.Error()})
	}
}
