package node

import (
	"errors"
	"net"
	"sync"
)

// joinedListener accepts the connections of two listeners, so that one server with one set of limits serves both. Addr returns the address
// of the first listener.
type joinedListener struct {
	net.Listener
	second   net.Listener
	accepted chan acceptResult
	closed   chan struct{}

	start, stop sync.Once
	accepting   sync.WaitGroup
}

type acceptResult struct {
	conn net.Conn
	err  error
}

func joinListeners(first, second net.Listener) net.Listener {
	return &joinedListener{Listener: first, second: second, accepted: make(chan acceptResult), closed: make(chan struct{})}
}

// Accept implements net.Listener.
func (j *joinedListener) Accept() (net.Conn, error) {
	j.start.Do(func() {
		j.accepting.Go(func() { j.acceptLoop(j.Listener) })
		j.accepting.Go(func() { j.acceptLoop(j.second) })
	})
	select {
	case r := <-j.accepted:
		return r.conn, r.err
	case <-j.closed:
		return nil, net.ErrClosed
	}
}

// acceptLoop sends the connections of l to Accept. It sends errors too, because the caller of Accept decides how long to pause after them.
func (j *joinedListener) acceptLoop(l net.Listener) {
	for {
		conn, err := l.Accept()
		select {
		case j.accepted <- acceptResult{conn, err}:
		case <-j.closed:
			if err == nil {
				conn.Close()
			}
			return
		}
	}
}

// Close implements net.Listener.
func (j *joinedListener) Close() (err error) {
	j.stop.Do(func() {
		j.start.Do(func() {}) // nothing starts after this
		close(j.closed)
		err = errors.Join(j.Listener.Close(), j.second.Close())
		j.accepting.Wait()
	})
	return err
}
