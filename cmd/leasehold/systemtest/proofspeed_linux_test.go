package systemtest

import (
	"net/netip"
	"slices"
	"sync"
	"testing"
	"time"
)

// BenchmarkFreeAddress measures how long a follower takes to call an address free, which needs a look of the agent at Kea's lease file. The
// reference is DHCPLEASEACTIVE, which needs none. Each is asked for one at a time, and in a scan that waits for no answer. It needs root:
//
//	go test -run '^$' -bench '^BenchmarkFreeAddress$' -benchtime 10s ./cmd/leasehold/systemtest
func BenchmarkFreeAddress(b *testing.B) {
	l := newProofLab(b)
	s := l.site("kea", 20000, time.Hour)
	var used []netip.Addr
	for client := range uint32(1000) {
		used = append(used, l.newLease(s, client))
	}
	free := slices.DeleteFunc(slices.Clone(s.pool), func(a netip.Addr) bool { return slices.Contains(used, a) })
	follower := l.follower()
	l.awaitAnswer(follower, s, free[0], answerUnassigned)
	for _, pace := range []struct {
		name string
		gap  time.Duration
	}{{"single", 0}, {"scan", time.Second / 5000}} {
		b.Run(pace.name+"/free", func(b *testing.B) { timeQueries(b, l.asker, follower, free, answerUnassigned, pace.gap) })
		b.Run(pace.name+"/active", func(b *testing.B) { timeQueries(b, l.asker, follower, used, answerActive, pace.gap) })
	}
}

// timeQueries asks for the addresses in turn, one in each gap; without a gap, each after the answer before. The percentiles are of all queries:
// one without an answer counts with the two seconds that it was waited for.
func timeQueries(b *testing.B, asker *proofAsker, n *nsNode, addresses []netip.Addr, want answer4, gap time.Duration) {
	var (
		waiting    sync.WaitGroup
		mu         sync.Mutex
		took       []time.Duration
		unanswered int
	)
	for i, begin := 0, time.Now(); b.Loop(); i++ {
		if early := time.Until(begin.Add(time.Duration(i) * gap)); early > 0 {
			<-time.After(early) // the rate is one of real time
		}
		address, sent := addresses[i%len(addresses)], time.Now()
		answer := asker.byAddress(n, address)
		waiting.Go(func() {
			got, after := answerWithin(answer, 2*time.Second), time.Since(sent)
			mu.Lock()
			defer mu.Unlock()
			if took = append(took, after); got == answerNone {
				unanswered++
			} else if got != want && !b.Failed() {
				b.Errorf("%s for %v, want %s", got, address, want)
			}
		})
		if gap == 0 {
			waiting.Wait()
		}
	}
	waiting.Wait()
	slices.Sort(took)
	b.ReportMetric(0, "ns/op")
	b.ReportMetric(float64(len(took))/b.Elapsed().Seconds(), "queries/s")
	b.ReportMetric(took[len(took)/2].Seconds()*1000, "p50-ms")
	b.ReportMetric(took[len(took)*99/100].Seconds()*1000, "p99-ms")
	b.ReportMetric(100*float64(unanswered)/float64(len(took)), "%unanswered")
}
