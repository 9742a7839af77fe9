package dev

import (
	"context"
	"fmt"
	"io"
	"strings"

	"github.com/leasehold/leasehold/cmd/leasehold/internal/archive"
)

// runArchive runs `leasehold archive` to record the sample's leases in a file, until ctx ends. It skips the root command, which would look for the
// user's certificate.
func runArchive(ctx context.Context, nodes []string, file string) error {
	c := archive.Command()
	c.SetArgs([]string{"--file", file, "--keep", "7d", "--name", "sample", "--cluster", strings.Join(nodes, ",")})
	c.SetOut(io.Discard)
	c.SetErr(io.Discard)
	if err := c.ExecuteContext(ctx); err != nil {
		return fmt.Errorf("the sample's archive: %w", err)
	}
	return nil
}
