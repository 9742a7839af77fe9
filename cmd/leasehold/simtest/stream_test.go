package simtest

import (
	"net/netip"
	"testing"
	"testing/synctest"
	"time"
)

func TestReadFailsAsSoonAsAWriteHas(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := newNetwork(time.Second)
		end := func(number int) *stream {
			return newStream(n.startProcess(n.addMachine("", number)), netip.AddrPort{}, netip.AddrPort{}, grpcPort, time.Minute)
		}
		a, b := end(1), end(2)
		a.peer, b.peer = b, a
		failed := make(chan error, 1)
		go func() {
			_, err := a.Read(make([]byte, 1))
			failed <- err
		}()
		b.Close() // the reader now waits for that to arrive
		synctest.Wait()
		n.mu.Lock()
		a.reset = true
		n.mu.Unlock()
		began := time.Now()
		if _, err := a.Write([]byte{1}); err == nil || <-failed == nil || time.Since(began) > 0 {
			t.Errorf("the write has returned %v, and the read has ended %v later", err, time.Since(began))
		}
	})
}
