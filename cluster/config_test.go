package cluster

import (
	"strings"
	"testing"
)

func TestConfigReportsEverythingThatIsWrong(t *testing.T) {
	c := DefaultConfig()
	c.LeaderLease = 2 * c.HeartbeatTimeout
	c.MaxEntry = int(c.MaxInFlight)
	c.BootstrapExpect = 10
	err := c.check()
	for _, want := range []string{"name", "data directory", "gRPC address", "leader lease", "max in flight", "bootstrap_expect"} {
		if err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("error %v does not name %q", err, want)
		}
	}
	good := DefaultConfig()
	good.Name, good.DataDir, good.GRPCAddress = "n", "d", "h:1"
	if err := good.check(); err != nil {
		t.Errorf("default configuration: %v", err)
	}
}
