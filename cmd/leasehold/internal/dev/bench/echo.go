package bench

import (
	"errors"
	"fmt"
	"io"
	"net"
	"slices"
	"time"
)

// echoLatency measures round trips of a few octets over one loopback connection. No request can be faster.
func echoLatency(n int) (quantiles, error) {
	l, err := net.Listen("tcp", "[::1]:0")
	if err != nil {
		return quantiles{}, fmt.Errorf("loopback echo: %w", err)
	}
	defer l.Close()
	echoed := make(chan error, 1)
	go func() {
		conn, err := l.Accept()
		if err == nil {
			_, err = io.Copy(conn, conn)
			err = errors.Join(err, conn.Close())
		}
		echoed <- err
	}()
	conn, err := net.Dial("tcp", l.Addr().String())
	if err != nil {
		return quantiles{}, fmt.Errorf("loopback echo: %w", err)
	}
	b := make([]byte, 64)
	q, err := timeCalls(n, func() error {
		if _, err := conn.Write(b); err != nil {
			return err
		}
		_, err := io.ReadFull(conn, b)
		return err
	})
	return q, errors.Join(err, conn.Close(), <-echoed)
}

// quantiles holds the median and the 99th percentile of a latency.
type quantiles struct{ p50, p99 time.Duration }

func percentile(sorted []time.Duration, percent int) time.Duration {
	return sorted[(len(sorted)-1)*percent/100]
}

func ms(d time.Duration) float64 { return float64(d.Microseconds()) / 1000 }

// timeCalls calls f n times and returns the latencies. It first calls f n/10 times to warm up.
func timeCalls(n int, f func() error) (quantiles, error) {
	for range n / 10 {
		if err := f(); err != nil {
			return quantiles{}, err
		}
	}
	took := make([]time.Duration, n)
	for i := range took {
		begin := time.Now()
		if err := f(); err != nil {
			return quantiles{}, err
		}
		took[i] = time.Since(begin)
	}
	slices.Sort(took)
	return quantiles{p50: percentile(took, 50), p99: percentile(took, 99)}, nil
}
