package dnscache

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"net/netip"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/leasehold/leasehold/internal/test/errtest"
)

func TestTheLastAddressOutlastsDNS(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var answer atomic.Value
		answer.Store("192.0.2.1")
		c := &Cache{Resolve: func(ctx context.Context, _ string) ([]netip.Addr, error) {
			if answer.Load() == "silent" {
				<-ctx.Done()
				return nil, ctx.Err()
			}
			a, err := netip.ParseAddr(answer.Load().(string))
			return []netip.Addr{a}, err
		}}
		go c.Run(t.Context(), func() []string { return []string{"node:1", "192.0.2.9:1"} }, slog.New(slog.DiscardHandler))
		synctest.Wait()
		for _, step := range []struct {
			answer, hint, want string
			fails              bool
		}{
			{"silent", "", "[192.0.2.1]", true}, // nobody has asked for the name before
			{"no such name", "192.0.2.3", "[192.0.2.1 192.0.2.3]", true},
			{"192.0.2.2", "192.0.2.3", "[192.0.2.2]", false},
		} {
			answer.Store(step.answer)
			hint, _ := netip.ParseAddr(step.hint)
			c.Hint("node:2", hint)
			<-time.After(lookupTimeout + 2500*time.Millisecond) // the time of the bubble
			began := time.Now()
			got, err := c.Lookup(t.Context(), "node")
			if fmt.Sprint(got) != step.want || err != nil || time.Since(began) > patience || (c.Failure("node:1") != nil) != step.fails {
				t.Errorf("%+v: %v, %v after %v; the failure is %v", step, got, err, time.Since(began), c.Failure("node:1"))
			}
		}
		answer.Store("silent")
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		if _, err := c.Lookup(ctx, "other"); !errors.As(err, new(*net.DNSError)) {
			t.Errorf("an unknown name: %v", err)
		}
	})
}

func TestDialTriesEachAddress(t *testing.T) {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	errtest.Must(t, err)
	defer l.Close()
	c := &Cache{Resolve: func(context.Context, string) ([]netip.Addr, error) {
		return []netip.Addr{netip.MustParseAddr("127.0.0.2"), netip.MustParseAddr("127.0.0.1")}, nil
	}}
	conn, err := c.Dial(t.Context(), net.Dialer{}, fmt.Sprint("node:", l.Addr().(*net.TCPAddr).Port))
	errtest.Must(t, err)
	defer conn.Close()
	if conn.RemoteAddr().String() != l.Addr().String() {
		t.Errorf("connected to %v, want %v", conn.RemoteAddr(), l.Addr())
	}
}
