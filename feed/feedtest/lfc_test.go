//go:build linux

package feedtest

import (
	"fmt"
	"path/filepath"

	"github.com/leasehold/leasehold/internal/test/programtest"
)

// cleanup runs Kea's lease file cleanup (LFC), one at a time, and only when there is something to clean up.
//
// Kea starts one at each interval, whether the last has ended or not. One that begins when Kea has set nothing aside reads what there
// is; if Kea sets its file aside before the cleanup ends, that is removed unread, and the leases in it are in no file any more, though
// Kea has them. With an hour between two cleanups that does not happen; with a second, on a busy machine, it does.
const cleanup = `#!/bin/sh
exec flock --nonblock '%[1]s.lock' sh -c '[ ! -e "$0.1" ] && [ ! -e "$0.completed" ] || exec '%[2]s' "$@"' '%[1]s' "$@"
`

// writeCleanup writes the program that Kea of a folder starts for its lease file, and gives its path.
func writeCleanup(dir, leases, lfc string) (string, error) {
	path := filepath.Join(dir, "cleanup")
	if err := programtest.Write(path, fmt.Appendf(nil, cleanup, leases, lfc)); err != nil {
		return "", fmt.Errorf("write the cleanup: %w", err)
	}
	return path, nil
}
