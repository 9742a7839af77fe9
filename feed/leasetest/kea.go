package leasetest

import (
	"fmt"
	"os/exec"
	"path/filepath"
	"testing"
)

// Kea is the installation of Kea that tests run: the first kea-dhcp6 in PATH, or else the one in /usr/sbin.
type Kea struct {
	Release int // Kea's version as 100 * major + minor: 206 for 2.6.3
	bin     string
}

// FindKea finds Kea, or skips the test.
func FindKea(tb testing.TB) Kea {
	tb.Helper()
	path, err := exec.LookPath("kea-dhcp6")
	if err != nil {
		if path, err = exec.LookPath("/usr/sbin/kea-dhcp6"); err != nil {
			tb.Skip("needs Kea (Debian package kea-dhcp6-server)")
		}
	}
	var major, minor int
	version, err := exec.Command(path, "-v").Output()
	if err == nil {
		_, err = fmt.Sscanf(string(version), "%d.%d", &major, &minor)
	}
	if err != nil {
		tb.Fatalf("read the version of %s: %v", path, err)
	}
	return Kea{100*major + minor, filepath.Dir(path)}
}

// Program returns the path of one of Kea's programs, such as kea-lfc.
func (k Kea) Program(name string) string { return filepath.Join(k.bin, name) }

// Hook returns the path of a hook library, such as "lease_cmds". If the library is not found, it returns the bare file name, and Kea reports the
// error.
func (k Kea) Hook(name string) string {
	file := "libdhcp_" + name + ".so"
	for _, folder := range []string{"../lib/*/kea/hooks", "../lib/kea/hooks"} {
		if found, _ := filepath.Glob(filepath.Join(k.bin, folder, file)); len(found) > 0 { // the pattern is good
			return found[0]
		}
	}
	return file
}

// Schema returns the path of the SQL file that `kea-admin db-init` loads. The argument is "pgsql" or "mysql".
func (k Kea) Schema(database string) string {
	return filepath.Join(k.bin, "../share/kea/scripts", database, "dhcpdb_create."+database)
}

// Environment returns the environment variables that make Kea keep all its files in dir. From 2.6.3 on, Kea writes nowhere else, and dir must
// have mode 0750.
func (Kea) Environment(dir string) (variables []string) {
	for _, what := range []string{"PIDFILE", "LOCKFILE", "DHCP_DATA", "CONTROL_SOCKET", "LOG_FILE"} {
		variables = append(variables, "KEA_"+what+"_DIR="+dir)
	}
	return variables
}
