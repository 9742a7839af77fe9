package kea_test

import (
	"path/filepath"
	"testing"

	"github.com/leasehold/leasehold/feed/kea"
	"github.com/leasehold/leasehold/feed/kea/internal/keatest"
	"github.com/leasehold/leasehold/feed/kea/internal/leasefile"
	"github.com/leasehold/leasehold/internal/test/errtest"
)

func TestEveryLeaseOfTheSamplesIsStorable(t *testing.T) {
	n := 0
	for _, path := range []string{keatest.Testdata("kea-2.2/kea-leases6.csv"), keatest.Testdata("kea-3.3/kea-leases6.csv"), keatest.Testdata("kea-2.2/rotated/kea-leases6.csv")} {
		m, err := kea.NewMemfile(kea.Config{Files: []string{filepath.FromSlash(path)}})
		errtest.Must(t, err)
		files, err := m.Open(t.Context())
		errtest.Must(t, err)
		p, err := kea.NewMemfileRun(t.Context(), m, files)
		errtest.Must(t, err)
		for _, r := range p.Files {
			err := r.Each(p.Lines, &p.Parser, leasefile.WholeFile, p.CheckContext, func(line []byte, err error) error {
				if err != nil {
					t.Error(err)
				} else if err := p.Parser.Parse(line); err != nil {
					t.Error(err)
				} else if p.Parser.Row.Leased() {
					n++
					keatest.MustBeStorable(t, &p.Parser.Row)
				}
				return nil
			})
			if err != nil {
				t.Error(err)
			}
		}
		if err := leasefile.CloseFiles(files); err != nil {
			t.Error(err)
		}
	}
	if n < 1000 {
		t.Errorf("only %d leases", n)
	}
}
