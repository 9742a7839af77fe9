package mtls

import (
	"testing"
	"testing/synctest"
	"time"
)

// After a power cut, clocks without a battery begin years ago, before every certificate. In the test it is the year 2000.
func TestNodesWhoseClocksAreTooEarlyAcceptEachOther(t *testing.T) {
	w, stranger := newWorld(t), newWorld(t)
	n1, n2 := w.load(Node, "n1", nil), w.load(Node, "n2", nil)
	others := map[string]*Credentials{
		"a feeder":    w.load(Feeder, "kea-a", nil),
		"an operator": w.load(Operator, "alice", nil),
		"a node of another authority": stranger.load(Node, "n3", func(c *Config) {
			c.CA = w.CA
		}),
	}
	synctest.Test(t, func(t *testing.T) {
		var at *Conn
		if now := time.Now(); !now.Before(n1.store.Current().NotBefore) {
			t.Fatalf("it is %v, and the certificates are valid", now)
		}
		n1.begun, n2.begun = time.Now(), time.Now()
		if _, err, clientErr := meet(t, n1, n2, GRPC); err == nil && clientErr == nil {
			t.Error("two nodes do not wait until their clocks are set")
		}
		n1.begun, n2.begun = n1.begun.Add(-clockSetWithin), n2.begun.Add(-clockSetWithin)
		for _, port := range []Port{Raft, GRPC} {
			var err, clientErr error
			if at, err, clientErr = meet(t, n1, n2, port); err != nil || clientErr != nil {
				t.Fatalf("%s: two nodes: %v, %v", port, err, clientErr)
			}
		}
		for name, c := range others {
			if _, err, clientErr := meet(t, n1, c, GRPC); err == nil && clientErr == nil {
				t.Errorf("%s gets in", name)
			}
		}
		if !n1.fit(at) {
			t.Error("the connection of two nodes does not go on")
		}
		w.Write("ca.pem", stranger.PEM)
		if err := n1.Reload(); err != nil || n1.fit(at) {
			t.Errorf("the authority is gone: %v, and the connection goes on", err)
		}
	})
}
