package setup

import (
	"path/filepath"
	"strings"
	"testing"
)

func TestInitSwitchesSubscriptionsOn(t *testing.T) {
	const line = "active: {enabled: true, insecure: true}"
	for _, atOnce := range []bool{true, false} {
		dir, first := filepath.Join(t.TempDir(), "cluster"), dualStack
		if atOnce {
			first += " --subscriptions"
		}
		said := initCluster(t, dir, first) + initCluster(t, dir, "--subscriptions") + initCluster(t, dir, "n4=192.0.2.4 n5=192.0.2.5")
		files := filesBelow(t, dir)
		has := func(node string) bool {
			return strings.Contains(files[node+"/etc/leasehold/leasehold.yaml"], "\n"+line+"\n")
		}
		if has("n1") != atOnce || !has("n4") || strings.Contains(said, line) == atOnce {
			t.Errorf("at once %t: n1 has the line: %t, n4: %t; init says:\n%s", atOnce, has("n1"), has("n4"), said)
		}
	}
}
