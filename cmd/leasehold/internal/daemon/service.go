package daemon

import (
	"context"
	"fmt"
)

// Service is a part of the process, such as a server, that can be stopped separately.
type Service struct {
	Name   string
	Cancel context.CancelFunc
	Done   chan struct{}
	Err    error // the service's result; read it only after Done is closed
}

// Stop ends a part of the process, such as a server, and waits for it.
func (p *Service) Stop() error {
	p.Cancel()
	<-p.Done
	if p.Err != nil {
		return fmt.Errorf("%s: %w", p.Name, p.Err)
	}
	return nil
}

// Start runs a part of the process, such as a server. If the service ends before it is stopped, it is sent to failed.
func Start(name string, failed chan<- *Service, run func(context.Context) error) *Service {
	ctx, cancel := context.WithCancel(context.Background())
	p := &Service{Name: name, Cancel: cancel, Done: make(chan struct{})}
	go func() {
		defer close(p.Done)
		p.Err = run(ctx)
		if ctx.Err() == nil {
			failed <- p
		}
	}()
	return p
}
