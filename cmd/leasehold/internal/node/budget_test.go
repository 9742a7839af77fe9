package node

import (
	"log/slog"
	"regexp"
	"strconv"
	"strings"
	"testing"

	"github.com/leasehold/leasehold/cmd/leasehold/internal/config"
	"github.com/leasehold/leasehold/protocol/starttls"
)

func TestLimitsFitTheFilesOfTheProcess(t *testing.T) {
	for _, strangers := range []int{0, 16, 5000} {
		cfg := config.Default()
		cfg.UDP.Sockets, cfg.Bulk.MaxConnections = 2, 2000
		cfg.Active.Enabled, cfg.Active.MaxSubscriptions = true, 1000
		cfg.TLS.Mode, cfg.TLS.MaxStrangers = config.TLSOptional, strangers
		fit := func(files int) string {
			var log strings.Builder
			b := newFileBudget(&cfg, files)
			c := b.lowerLimits(BulkConfig(cfg, &starttls.Credentials{}), files, slog.New(slog.NewTextHandler(&log, nil)))
			if b.reserved+max(c.TLS.MaxStrangers, 0)+c.MaxConnections+c.Active.MaxSubscriptions+c.MaxWaiting > files || min(c.MaxConnections, c.Active.MaxSubscriptions) < 150 {
				t.Errorf("%d files: %+v, %+v", files, b, c)
			}
			return log.String()
		}
		advice := regexp.MustCompile(`bulk.max_connections.*LimitNOFILE.* configured=2000 .*open_files_advised=(\d+)`).FindStringSubmatch(fit(1024))
		if advice == nil {
			t.Fatalf("%d strangers: no advice in %q", strangers, fit(1024))
		}
		if files, _ := strconv.Atoi(advice[1]); fit(files) != "" {
			t.Errorf("with the advised %d files: %s", files, fit(files))
		}
	}
}

func TestWaitingConnectionsGetTheFilesThatAreLeft(t *testing.T) {
	cfg := config.Default()
	cfg.UDP.Sockets = 2
	var log strings.Builder
	b := newFileBudget(&cfg, 1024)
	c := b.lowerLimits(BulkConfig(cfg, nil), 1024, slog.New(slog.NewTextHandler(&log, nil)))
	if c.MaxConnections != 10 || b.reserved+c.MaxConnections+c.MaxWaiting != 1024 || !strings.Contains(log.String(), `INFO msg="lowered bulk.max_waiting`) {
		t.Errorf("%+v, %+v, log: %s", b, c, &log)
	}
	cfg.Bulk.MaxWait = 0
	if n := BulkConfig(cfg, nil).MaxWaiting; n != 0 {
		t.Errorf("%d connections may wait for no time", n)
	}
}
