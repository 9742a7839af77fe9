package kea

import (
	"context"

	"github.com/leasehold/leasehold/feed/kea/internal/leasefile"
)

var NewMemfileRun = newMemfileRun

func (m *Memfile) Open(ctx context.Context) ([]leasefile.LeaseFile, error) { return m.open(ctx) }

func (p *memfileRun) CheckContext() error { return p.checkContext() }
