package feed

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"syscall"
)

// CheckMount returns an error if the lease file at path is mounted without its folder, as by `docker run -v FILE:FILE` or a subPath of
// Kubernetes. Kea and dhcpd regularly replace their lease file, and such a mount then still shows the old file. CheckMount returns nil if it
// cannot determine how the file is mounted.
func CheckMount(path string) error {
	file, err := filepath.Abs(path)
	if err == nil {
		file, err = filepath.EvalSymlinks(file)
	}
	var info os.FileInfo
	if err == nil {
		info, err = os.Stat(file)
	}
	if err != nil || !info.Mode().IsRegular() {
		return nil // the source reports the error when it opens the file
	}
	mounts, err := os.ReadFile("/proc/self/mountinfo")
	stat, ok := info.Sys().(*syscall.Stat_t)
	// Without the list of mounts, a deleted file that still has a name shows the mount.
	if deleted := ok && stat.Nlink == 0; err != nil && deleted || mountedAlone(string(mounts), file) {
		return fmt.Errorf("the lease file is mounted alone: mount its folder instead (%s stays the old file when the DHCP server begins a new one, so leases are missed)", path)
	}
	return nil
}

// mountEscapes decodes the escapes in the paths of mountinfo.
var mountEscapes = strings.NewReplacer(`\040`, " ", `\011`, "\t", `\012`, "\n", `\134`, `\`)

// mountedAlone reports whether the file itself is a mount point. mountinfo is the text of /proc/self/mountinfo (proc(5)). The result is false for a file
// that is mounted on itself, as by systemd's ReadOnlyPaths, because such a mount follows the file when it is renamed.
func mountedAlone(mountinfo, file string) bool {
	var mounted, below string // device and path of the mounted file, and of the file that the mount hides
	deepest := ""
	for line := range strings.Lines(mountinfo) {
		fields := strings.Fields(line)
		if len(fields) < 5 {
			continue
		}
		device, root, point := fields[2], mountEscapes.Replace(fields[3]), mountEscapes.Replace(fields[4])
		if point == file {
			mounted = device + root
		} else if rest, ok := strings.CutPrefix(file, strings.TrimSuffix(point, "/")+"/"); ok && len(point) >= len(deepest) {
			deepest, below = point, device+filepath.Join(root, rest)
		}
	}
	return mounted != "" && mounted != below
}
