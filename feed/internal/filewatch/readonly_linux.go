package filewatch

import (
	"fmt"
	"os"
	"slices"
	"strings"
	"time"

	"golang.org/x/sys/unix"
)

// newReadOnlyCheck returns a check for a file system that has become read-only under a DHCP server, as after an error of the disk. A write then leaves no trace.
// The check reads the list of mounts at most once a second, and is not safe for concurrent use.
func newReadOnlyCheck() func(path string, ipv4 bool) error {
	var checked time.Time
	var err error
	return func(path string, ipv4 bool) error {
		if time.Since(checked) < time.Second {
			return err
		}
		checked, err = time.Now(), nil
		var s unix.Statx_t
		mounts, _ := os.ReadFile("/proc/self/mountinfo") // without it nothing shows the fault
		if unix.Statx(unix.AT_FDCWD, path, 0, unix.STATX_MNT_ID, &s) == nil &&
			isReadOnly(string(mounts), fmt.Sprint(s.Mnt_id), fmt.Sprint(s.Dev_major, ":", s.Dev_minor)) && len(serverUsers(ipv4)) > 0 {
			err = fmt.Errorf("the file system of %s is read-only, so the DHCP server may give leases that the file lacks: repair the disk", path)
		}
		return err
	}
}

// isReadOnly reports whether the file system with this mount id or device takes no writes. Old kernels give no id, and btrfs gives another device.
// The options of the mount itself say nothing: the agent's unit makes all mounts read-only.
func isReadOnly(mountinfo, id, device string) bool {
	for line := range strings.Lines(mountinfo) {
		if f := strings.Fields(line); len(f) > 2 && (f[0] == id || f[2] == device) {
			options := strings.Split(f[len(f)-1], ",")
			return slices.Contains(options, "ro") || slices.Contains(options, "emergency_ro")
		}
	}
	return false
}
