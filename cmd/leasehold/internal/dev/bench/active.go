package bench

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"
)

const (
	followers      = 100  // number of subscribers; they are spread evenly over the nodes
	followedRelays = 90   // this many subscribers follow one relay each; the others follow all leases
	windowBatches  = 1000 // number of batches that are fed in one measurement window of 10 s
	followName     = "active leasequery, 100 subscribers on three nodes, 5,000 changes/s, "
	// followPatience is how long subscribers may take to get the last change, after the cluster has acknowledged it.
	followPatience = 2 * time.Minute
)

var errTooLate = errors.New("it takes too long")

// window holds the latencies that subscribers measured in one period of a run.
type window struct {
	took     []time.Duration // times from the acknowledgement of a change to its arrival at each subscriber, sorted
	sent     []time.Duration // times from the sending of a change to its arrival at each subscriber, sorted
	acks     []time.Duration // times from the sending of a batch to its acknowledgement, sorted
	slowest  time.Duration
	at       time.Time // when the slowest change arrived
	server   string    // the node that sent the slowest change
	from, to time.Time // from is when the window's first batch was sent; to is when its last batch was acknowledged
}

func (w *window) quantile(percent int) time.Duration { return percentile(w.took, percent) }

func (w *window) sort() {
	slices.Sort(w.took)
	slices.Sort(w.sent)
	slices.Sort(w.acks)
}

// measureSubscriptions feeds 5,000 new leases a second, with subscribers on every node. It measures the time from the acknowledgement of a
// lease to its arrival at each subscriber.
func (m *benchRun) measureSubscriptions() error {
	if err := m.fill(m.Bindings); err != nil {
		return err
	}
	windows, resumed, beside, err := m.followRecorded(max(1, m.Windows), windowBatches)
	if err != nil {
		return err
	}
	echo, err := echoLatency(echoes)
	if err != nil {
		return err
	}
	all := mergeWindows(windows)
	for _, r := range all.figures(echo) {
		m.note(r)
	}
	m.note(row("subscriptions.max", followName+"acknowledgement to socket, slowest", ms(all.slowest), "ms", 0, fmt.Sprintf("%s; %d subscriptions resumed after an end", all.describe(beside), resumed)))
	m.noteWindows(windows, beside)
	return nil
}

// figures returns the result rows of the window. One median is measured from the acknowledgement of a change, and another from its sending. The
// first is near 0 and varies widely between runs, because about half of the subscribers get a change before the feeder gets the acknowledgement.
// The second is steady.
func (w *window) figures(echo quantiles) []Row {
	return []Row{
		row("subscriptions.p50", followName+"acknowledgement to socket, p50", ms(w.quantile(50)), "ms", ms(echo.p50), "loopback echo, p50"),
		row("subscriptions.sent", followName+"feeder to socket, p50", ms(percentile(w.sent, 50)), "ms", ms(percentile(w.acks, 50)), "the acknowledgement, p50"),
		row("subscriptions.p99", followName+"acknowledgement to socket, p99", ms(w.quantile(99)), "ms", ms(echo.p99), "loopback echo, p99"),
	}
}

// noteWindows adds result rows for each measurement window. It does nothing if there is only one window.
func (m *benchRun) noteWindows(windows []window, beside timeline) {
	if len(windows) == 1 {
		return
	}
	for i, w := range windows {
		part := fmt.Sprintf("subscriptions, window %d of %d, ", i+1, len(windows))
		key := fmt.Sprintf("subscriptions.window%d.", i+1)
		m.note(row(key+"p50", part+"p50", ms(w.quantile(50)), "ms", 0, ""))
		m.note(row(key+"p99", part+"p99", ms(w.quantile(99)), "ms", 0, "in this window: "+beside.during(w.from, w.to)))
		m.note(row(key+"max", part+"slowest", ms(w.slowest), "ms", 0, w.describe(beside)))
	}
}

// describe returns a text about the window's slowest change: when it arrived, and what the nodes and the machine did meanwhile.
func (w *window) describe(beside timeline) string {
	return fmt.Sprintf("at %s from %s; around that time: %s; the slowest acknowledgement took %.0f ms", w.at.Format("15:04:05.000"), w.server,
		beside.during(w.at.Add(-w.slowest), w.at), ms(percentile(w.acks, 100)))
}

// followRecorded calls follow, and also returns a timeline of what the nodes and the machine did meanwhile.
func (m *benchRun) followRecorded(windows, batchesEach int) (told []window, resumed int, beside timeline, err error) {
	beside, err = recordTimeline(m.ctx, m.cluster.Nodes, func(ctx context.Context) (err error) {
		told, resumed, err = m.follow(ctx, windows, batchesEach)
		return err
	})
	return told, resumed, beside, err
}

// follow starts the subscribers, and feeds batchesEach batches of leases in each measurement window. It returns the latencies of each window.
func (m *benchRun) follow(ctx context.Context, windows, batchesEach int) (_ []window, resumed int, err error) {
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	limit := time.AfterFunc(followPatience+time.Duration(2*windows*batchesEach)*followPace, func() { cancel(errTooLate) })
	defer limit.Stop()
	m.followed++
	batches := make([]batchTimes, windows*batchesEach)
	begin := time.Now()
	all := make([]*follower, followers)
	subscribed, ended := make(chan struct{}, followers), make(chan error, followers)
	var running sync.WaitGroup
	defer running.Wait()
	defer cancel(nil)
	for i := range all {
		node := m.cluster.Nodes[i%len(m.cluster.Nodes)]
		f := &follower{server: node.LeasequeryTCP, name: node.Name, begin: begin, run: m.followed, want: len(batches) * followBatch}
		if i < followedRelays {
			f.relay = followedRelay(i)
			f.want = (f.want + followedRelays - 1 - i) / followedRelays
		}
		f.reserve(len(batches) * followBatch)
		all[i] = f
		running.Go(func() { ended <- f.follow(ctx, func() { subscribed <- struct{}{} }) })
	}
	for range all {
		select {
		case <-subscribed:
		case err := <-ended:
			return nil, 0, errors.Join(errors.New("a subscriber ended before the changes began"), err)
		}
	}
	if _, err := m.feed(ctx, "ladder-active", &pacedSource{run: m.followed, begin: begin, batches: batches}); err != nil {
		return nil, 0, err
	}
	limit.Reset(followPatience) // on a busy machine the feeding itself may have taken long
	for range all {
		if err := <-ended; err != nil {
			return nil, 0, err
		}
	}
	return splitIntoWindows(all, batches, begin, windows), sumResumed(all), nil
}

func sumResumed(all []*follower) (n int) {
	for _, f := range all {
		n += f.resumed
	}
	return n
}

// splitIntoWindows computes the latencies of all subscribers, and groups them by the window in which the change was fed.
func splitIntoWindows(all []*follower, batches []batchTimes, begin time.Time, n int) []window {
	out := make([]window, n)
	each := len(batches) / n
	for _, f := range all {
		for _, t := range f.arrivals {
			w := &out[int(t.batch)/each]
			took := max(0, t.at-time.Duration(batches[t.batch].acknowledged.Load())) // a subscriber may get the change before the feeder gets the acknowledgement
			w.took, w.sent = append(w.took, took), append(w.sent, t.at-time.Duration(batches[t.batch].sent.Load()))
			if took >= w.slowest {
				w.slowest, w.at, w.server = took, begin.Add(t.at), f.name
			}
		}
	}
	for i := range batches {
		w := &out[i/each]
		w.acks = append(w.acks, time.Duration(batches[i].acknowledged.Load()-batches[i].sent.Load()))
	}
	for i := range out {
		out[i].from = begin.Add(time.Duration(batches[i*each].sent.Load()))
		out[i].to = begin.Add(time.Duration(batches[(i+1)*each-1].acknowledged.Load()))
		out[i].sort()
	}
	return out
}

// mergeWindows combines several windows into one.
func mergeWindows(windows []window) window {
	all := window{}
	for _, w := range windows {
		all.took, all.sent, all.acks = append(all.took, w.took...), append(all.sent, w.sent...), append(all.acks, w.acks...)
		if w.slowest >= all.slowest {
			all.slowest, all.at, all.server = w.slowest, w.at, w.server
		}
	}
	all.sort()
	return all
}
