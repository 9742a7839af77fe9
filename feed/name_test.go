package feed

import (
	"context"
	"fmt"
	"testing"

	"github.com/leasehold/leasehold/internal/test/errtest"
	ingestv1 "github.com/leasehold/leasehold/proto/ingest/v1"
)

// lateName is a source that learns its server's name after the first Hello, if it does not know it before.
type lateName struct {
	list
	name    ServerName
	greeted chan struct{}
}

func (s *lateName) NameServer(context.Context) ServerName { return s.name }

func (s *lateName) Run(ctx context.Context, sink Sink) error {
	<-s.greeted
	s.name = ServerName{"a", 2}
	return s.list.Run(ctx, sink)
}

func TestHelloNamesTheServer(t *testing.T) {
	for _, tc := range []struct {
		instance string
		first    ServerName
		want     []string
	}{
		{"", ServerName{"a", 2}, []string{hostname() + " a 2"}},
		{"", ServerName{}, []string{hostname() + "  0", hostname() + " a 2"}},
		{"mine", ServerName{"a", 2}, []string{"mine mine 2"}},
	} {
		c, source := &cluster{}, &lateName{n: 10, name: tc.first, greeted: make(chan struct{}, 2)}
		var hellos []string
		config := testConfig(serve(t, &node{cluster: c, hello: func(h *ingestv1.Hello) error {
			_, err := c.welcome(h.GetEpoch())
			hellos = append(hellos, fmt.Sprint(h.GetInstance(), " ", h.GetServer(), " ", h.GetServers()))
			source.greeted <- struct{}{}
			return err
		}}))
		config.Instance = tc.instance
		a := newAgent(t, config, Persistent(source, nil))
		errtest.Must(t, a.Run(t.Context()))
		mustEqual(t, "hellos", tc.want, hellos)
		mustEqual(t, "log", source.want(nil), c.logged())
		if got := a.Totals().Epochs; got != uint64(len(tc.want)) {
			t.Errorf("%+v: %d epochs", tc, got)
		}
	}
}
