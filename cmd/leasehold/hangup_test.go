package main

import (
	"os/exec"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/leasehold/leasehold/cmd/leasehold/internal/dev/clitest"
	"github.com/leasehold/leasehold/internal/test/errtest"
	"github.com/leasehold/leasehold/internal/test/logtest"
	"github.com/leasehold/leasehold/internal/test/slowtest"
)

// TestAgentWithoutFileSurvivesHangup: it makes a resync, as an agent with --config does.
func TestAgentWithoutFileSurvivesHangup(t *testing.T) {
	slowtest.Skip(t)
	server, log := &clitest.IngestServer{}, &logtest.Buffer{}
	agent := exec.CommandContext(t.Context(), clitest.Binary(t), "agent", "dnsmasq", "--leases", "../../feed/dnsmasq/testdata/dnsmasq.leases", "--source", "a", "--cluster", server.Start(t))
	agent.Stderr = log
	errtest.Must(t, agent.Start())
	ctx := clitest.Deadline(t, time.Minute)
	clitest.Until(t, ctx, "the agent feeds", func() bool { return server.Agents.Load() > 0 })
	for i := range 2 {
		errtest.Must(t, agent.Process.Signal(syscall.SIGHUP))
		clitest.Until(t, ctx, "the agent sends all again", func() bool { return strings.Count(log.String(), "sends all leases again") > i })
	}
	errtest.Must(t, agent.Process.Signal(syscall.SIGTERM))
	errtest.Must(t, agent.Wait())
}
