package pages_test

import (
	"net"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/leasehold/leasehold/feed/kea"
	"github.com/leasehold/leasehold/feed/kea/internal/keatest"
	"github.com/leasehold/leasehold/feed/leasetest"
	"github.com/leasehold/leasehold/internal/test/errtest"
	"github.com/leasehold/leasehold/internal/test/slowtest"
	"github.com/leasehold/leasehold/internal/test/waittest"
)

// TestWhatKeaForgot has a real Kea that deletes a lease, and is started again with its leases and without them.
func TestWhatKeaForgot(t *testing.T) {
	t.Parallel()
	k := keatest.NewKea(t, nil)
	k.Start()
	lease := func(i int) map[string]any {
		l := keatest.MadeLease(10 * i)
		l["expire"] = time.Now().Unix() + 7000 + int64(i)
		return l
	}
	for i := range 5 {
		k.Add(lease(i))
	}
	sink := keatest.RunServer(t, kea.ServerConfig{Control: k.Asks(), Resync: 100 * time.Millisecond})
	seen := keatest.Await(t, sink, leasetest.Seen{}, 5, false)
	k.Must("lease6-del", map[string]any{"ip-address": lease(4)["ip-address"]}, nil)
	seen = keatest.Await(t, sink, seen, 4, true)
	k.Stop()
	k.Start()
	seen = keatest.Await(t, sink, seen, 4, false)
	k.Stop()
	errtest.Must(t, os.Remove(filepath.Join(k.Dir, "leases.csv")))
	k.Start()
	k.Add(lease(7))
	if seen = keatest.Await(t, sink, seen, 5, false); len(seen.Ends) > 0 {
		t.Errorf("ends %v", seen.Ends)
	}
}

// TestReloadThatFailedLate: Kea has opened a new lease database before something else in its configuration turns out to be wrong. It keeps that one,
// and tells nothing of it: by its own word it runs as before, and only its count has the leases still.
func TestReloadThatFailedLate(t *testing.T) {
	slowtest.Skip(t)
	t.Parallel()
	k := keatest.NewKea(t, nil)
	k.Start()
	k.AddMany(10, 4)
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	errtest.Must(t, err)
	defer listener.Close()
	go func() { // no database: it hangs up
		for conn, err := listener.Accept(); err == nil; conn, err = listener.Accept() {
			_ = conn.Close()
		}
	}()
	sink := keatest.RunServer(t, kea.ServerConfig{Control: k.Asks(), Resync: 100 * time.Millisecond})
	seen := keatest.Await(t, sink, leasetest.Seen{}, 4, false)
	k.Configure(map[string]any{
		"lease-database": map[string]any{"type": "memfile", "name": filepath.Join(k.Dir, "new.csv"), "lfc-interval": 0},
		"hosts-database": map[string]any{"type": "mysql", "name": "hosts", "host": "127.0.0.1", "port": listener.Addr().(*net.TCPAddr).Port},
	})
	if err := k.Command("config-reload", nil, nil); err == nil || len(k.All()) > 0 {
		t.Fatalf("Kea has its leases still: %v", err)
	}
	k.Add(keatest.MadeLease(20))
	if seen = keatest.Await(t, sink, seen, 5, false); len(seen.Ends) > 0 {
		t.Errorf("ends %v", seen.Ends)
	}
	k.Configure(nil)
	k.Must("config-reload", nil, nil)
	seen = keatest.Await(t, sink, seen, 5, false)
	// A statement with the new memory has only begun. A lease that is deleted before it is listed may have been lost in the reload.
	waittest.Until(t, "a statement with the new memory is complete", func() bool { return sink.Seen().Resyncs > seen.Resyncs+1 })
	seen = sink.Seen()
	k.Must("lease6-del", map[string]any{"ip-address": keatest.MadeLease(10)["ip-address"]}, nil)
	keatest.Await(t, sink, seen, 4, true)
}
