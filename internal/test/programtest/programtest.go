// Package programtest writes the scripts and programs that a test starts.
package programtest

import (
	"os"
	"syscall"
)

// Write writes an executable file.
//
// No process is started meanwhile. A child of a parallel test would inherit the open file for a moment, and to start the file would then fail with
// "text file busy" (https://go.dev/issue/22315).
func Write(path string, content []byte) error {
	syscall.ForkLock.RLock()
	defer syscall.ForkLock.RUnlock()
	return os.WriteFile(path, content, 0o755)
}
