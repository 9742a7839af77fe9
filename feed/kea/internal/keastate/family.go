package keastate

import (
	"context"
	"io"
	"math"
	"os"

	"github.com/leasehold/leasehold/feed/kea/internal/keaconfig"
	"github.com/leasehold/leasehold/feed/kea/internal/record"
	"github.com/leasehold/leasehold/feed/kea/internal/scan"
	"github.com/leasehold/leasehold/feed/text"
)

// IPv4 reports whether Kea is known to be the DHCPv4 server.
func (s *State) IPv4() bool { return s.Family.Get() == scan.IPv4 }

// ReadFamily learns the family from the header of the lease file, if it is not known. The configuration file decides only if nothing else can:
// it may be the wrong file, and that mistake must cost only the links.
func (s *State) ReadFamily() {
	if s.Family.Get() != 0 {
		return
	}
	if family := FamilyOfFile(s.LeaseFile); family != 0 {
		s.Family.Claim(family)
		return
	}
	config, err := keaconfig.OpenConfig(s.ConfigFile)
	switch {
	case err != nil && config.OtherLinks() == nil:
	case s.Control != nil:
		s.Control.Prefer.Set(config.Server())
	case s.LeaseFile == "":
		s.Family.Claim(config.Server())
	}
}

// IsOtherFamily reports whether a command of the given family comes from Kea's other server. If the source's family is still unknown, the first
// command that has a lease sets it.
func (s *State) IsOtherFamily(ctx context.Context, family scan.Family, hasLease bool) bool {
	s.ReadFamily()
	if s.Family.Get() == 0 && family == scan.IPv4 && s.Control != nil && s.Control.Identify(ctx) != nil && s.Family.Get() == 0 {
		return false // the command is refused. The Lister reports that Kea does not answer, and lists its leases when it does
	}
	if hasLease {
		s.Family.Claim(family)
	}
	return s.Family.Get() == family.Other()
}

// FamilyOfFile returns which of Kea's servers has written a lease file, by its header; 0 if that cannot be read.
func FamilyOfFile(path string) scan.Family {
	if info, err := os.Stat(path); err != nil || !info.Mode().IsRegular() {
		return 0
	}
	file, err := text.Open(path)
	if err != nil {
		return 0
	}
	defer file.Close() // it was only read
	lines := scan.NewLines()
	lines.Reset(io.NewSectionReader(file, 0, math.MaxInt64), scan.Position{})
	columns, _ := record.FindHeader(lines, path) // the input that follows the file reports what is wrong with it
	return columns.Family
}
