package agent_test

import (
	"log/slog"
	"testing"

	"github.com/leasehold/leasehold/cmd/leasehold/internal/agent"
	"github.com/leasehold/leasehold/cmd/leasehold/internal/config"
	"github.com/leasehold/leasehold/internal/test/errtest"
)

// TestCheckedUpstreamStarts: `config check --feed` says good only where `leasehold feed` starts, also of a DUID with few colons.
func TestCheckedUpstreamStarts(t *testing.T) {
	const file = "sources: [{name: a, upstream: {servers: [a], relay_ids: [\"0002:0000:7ed9\"], client_ids: [\"0002:00007ed9\"], remote_ids: [\"9:0102:03\"]}}]\n"
	f, _, err := config.ParseFeeder("feed.yaml", []byte(file), nil)
	errtest.Must(t, err)
	if _, err := agent.OpenUpstream("a", f.Sources[0].Upstream, nil, nil, slog.New(slog.DiscardHandler)); err != nil {
		t.Error(err)
	}
}
