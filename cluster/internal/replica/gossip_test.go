package replica

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/leasehold/leasehold/cluster/internal/contract"
)

// faltering is a discovery that fails as told, and then runs.
type faltering struct {
	contract.Discovery
	errs []error
}

func (f *faltering) Run(ctx context.Context) error {
	if len(f.errs) == 0 {
		<-ctx.Done()
		return nil
	}
	err := f.errs[0]
	f.errs = f.errs[1:]
	return err
}

// TestGossipTroubleIsToldOnce: a node that starts before DNS works tries once a second, and says so once until the error is another.
func TestGossipTroubleIsToldOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var errs []error
		for i := range 100 {
			errs = append(errs, fmt.Errorf("advertised gossip address: %w", &net.DNSError{Name: "node1.example.net", Err: fmt.Sprintf("read udp 127.0.0.1:%d: connection refused", 40000+i)}))
		}
		errs = append(errs, errors.New("port is taken"), errors.New("port is taken"), errs[0])
		var log bytes.Buffer
		rep := &Replica{cfg: Config{JoinInterval: time.Second}, log: slog.New(slog.NewTextHandler(&log, nil)), deps: Deps{Discovery: &faltering{errs: errs}}}
		ctx, cancel := context.WithTimeout(t.Context(), time.Hour)
		defer cancel()
		rep.Discover(ctx)
		if got := strings.Count(log.String(), "gossip failed"); got != 3 {
			t.Errorf("%d lines, want 3:\n%s", got, log.String())
		}
	})
}
