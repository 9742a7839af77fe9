package dnsmasq

import (
	"bufio"
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"net"
	"os"
	"strings"
	"sync"
	"time"
)

const (
	maxScripts       = 64              // maximum number of events that are received concurrently; dnsmasq itself runs one script at a time
	eventReadTimeout = 5 * time.Second // how long a script may take to send its event
)

// delivery is a received event whose script waits for the answer.
type delivery struct {
	event    event
	received time.Time
	answer   chan error // of capacity 1
}

// listener receives the events of dnsmasq's script on a unix socket.
type listener struct {
	socket net.Listener
	out    chan delivery
	slots  chan struct{} // semaphore of capacity maxScripts
	bad    func(error)   // called for each event that cannot be read

	group sync.WaitGroup
}

// listen opens the unix socket for the events of dnsmasq's script. It first removes an old socket that has no listener. The socket's group
// gets write permission too.
func listen(path string, bad func(error)) (*listener, error) {
	if info, err := os.Lstat(path); err == nil && info.Mode().Type() == fs.ModeSocket {
		if c, err := net.Dial("unix", path); err == nil {
			return nil, errors.Join(fmt.Errorf("listen at %s: another agent uses this socket", path), c.Close())
		}
		if err := os.Remove(path); err != nil {
			return nil, fmt.Errorf("remove old socket: %w", err)
		}
	}
	socket, err := net.Listen("unix", path)
	if err != nil {
		return nil, fmt.Errorf("listen for events: %w", err)
	}
	if err := os.Chmod(path, 0o660); err != nil {
		return nil, errors.Join(fmt.Errorf("listen for events: %w", err), socket.Close())
	}
	return &listener{socket: socket, out: make(chan delivery), slots: make(chan struct{}, maxScripts), bad: bad}, nil
}

// serve receives events until ctx ends or the socket fails, and then closes the socket. A script that has got no answer by then sends its
// event again.
func (l *listener) serve(ctx context.Context) error {
	stop := context.AfterFunc(ctx, func() { _ = l.socket.Close() })
	defer l.group.Wait()
	defer func() {
		if stop() {
			_ = l.socket.Close() // otherwise no new listener could use the path
		}
	}()
	for {
		select {
		case l.slots <- struct{}{}:
		case <-ctx.Done():
			return nil
		}
		c, err := l.socket.Accept()
		if err != nil {
			<-l.slots
			if ctx.Err() != nil {
				return nil
			}
			return fmt.Errorf("accept event: %w", err)
		}
		l.group.Go(func() {
			defer func() { <-l.slots }()
			l.handleConn(ctx, c)
		})
	}
}

// handleConn reads one event from c, passes it on, and writes the answer.
func (l *listener) handleConn(ctx context.Context, c net.Conn) {
	defer c.Close()
	stop := context.AfterFunc(ctx, func() { _ = c.SetDeadline(time.Unix(1, 0)) })
	defer stop()
	if err := c.SetDeadline(time.Now().Add(eventReadTimeout)); err != nil {
		return
	}
	line, err := bufio.NewReader(io.LimitReader(c, maxEvent)).ReadBytes('\n')
	if errors.Is(err, io.EOF) && len(line) == 0 {
		return // the peer only checks whether there is a listener
	}
	if err != nil {
		l.bad(fmt.Errorf("read event: %w", err))
		return
	}
	e, err := parseEvent(bytes.TrimSuffix(line, []byte{'\n'}))
	if err != nil {
		l.bad(err)
		answer(c, err)
		return
	}
	d := delivery{e, time.Now(), make(chan error, 1)}
	select {
	case l.out <- d:
	case <-ctx.Done():
		return
	}
	select {
	case err := <-d.answer:
		answer(c, err)
	case <-ctx.Done():
	}
}

// answer writes to dnsmasq's script whether its event was accepted. A write error is ignored, because the script notices the missing answer.
func answer(c net.Conn, err error) {
	text := answerOK
	if err != nil {
		text = strings.ReplaceAll(err.Error(), "\n", "; ")
	}
	_, _ = io.WriteString(c, text+"\n")
}
