//go:build linux

package netlab

import (
	"fmt"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"golang.org/x/sys/unix"
)

// bootScript turns a host into a container with separate namespaces, and finally executes systemd. Its arguments are an empty
// folder, a folder to copy over the real machine's files, and the host name. All writes of the container stay in memory. It
// starts none of the real machine's services, and cannot change the kernel's settings, clock or log, which have no namespace.
const bootScript = `
here=$1 files=$2 name=$3 r=$1/root
mount -t tmpfs -o mode=755 none "$here"
mkdir "$here"/{upper,work,root}
mount -t overlay -o "lowerdir=/,upperdir=$here/upper,workdir=$here/work" none "$r"
cp -R "$files/." "$r"
mount -t proc proc "$r/proc"
mount --bind "$r/proc/sys" "$r/proc/sys"
mount -o remount,bind,ro "$r/proc/sys"
[ ! -e "$r/proc/sysrq-trigger" ] || mount --bind /dev/null "$r/proc/sysrq-trigger"
mount -t sysfs -o ro sysfs "$r/sys"
mount -t cgroup2 none "$r/sys/fs/cgroup"
for folder in run tmp dev; do mount -t tmpfs -o mode=755 none "$r/$folder"; done
chmod 1777 "$r/tmp"
cp -a /dev/{null,zero,full,random,urandom,tty} "$r/dev"
mkdir "$r"/dev/{pts,shm}
mount -t devpts -o newinstance,ptmxmode=0666 none "$r/dev/pts"
ln -s pts/ptmx "$r/dev/ptmx"
rm -rf "$r"/etc/systemd/system/*.{wants,requires} "$r"/etc/rc?.d/S*
find "$r"/lib/systemd/system/*.wants/ -type l ! -name 'systemd-journald*' -delete
: >"$r/etc/fstab"
tr -d - </proc/sys/kernel/random/uuid >"$r/etc/machine-id"
echo "$name" >"$r/etc/hostname"
cd "$r"
mkdir run/before
pivot_root . run/before
exec chroot . /bin/sh -c 'umount -l /run/before && echo booted && exec setpriv --bounding-set -sys_time,-sys_module,-sys_rawio,-syslog \
	env -i container=lab PATH=/usr/sbin:/usr/bin:/sbin:/bin /lib/systemd/systemd --unit=basic.target --show-status=no'
`

// Machine is a Host that runs as a container, with separate file systems, processes and systemd.
type Machine struct {
	*Host

	first *Process // unshare, whose child is the machine's systemd
}

// Machines creates and boots one Machine for each name. Each Machine sees the file system of the real machine, with an overlay. The
// argument files is the directory that holds the overlay's contents. Machines skips the test if the system cannot run such
// containers.
func (l *Lab) Machines(files string, names ...string) (all []*Machine) {
	l.tb.Helper()
	if _, err := os.Stat("/lib/systemd/systemd"); err != nil {
		l.tb.Skip("machines need systemd (Debian package systemd)")
	}
	for _, name := range names {
		h := l.Host(name)
		group, err := newGroup(l.tb, h.namespace)
		if err != nil {
			l.tb.Skipf("machines need control groups of version 2: %v", err)
		}
		here, err := os.MkdirTemp(l.dir, name+"-")
		if err != nil {
			l.tb.Fatal(err)
		}
		m := &Machine{Host: h, first: h.Start("bash", "-euc", `echo 0 >"$0/cgroup.procs"
exec unshare --pid --mount --uts --ipc --cgroup --fork --kill-child bash -euc "$1" boot "${@:2}"`, group, bootScript, here, files, name)}
		l.tb.Cleanup(func() {
			m.first.Kill()
			removeGroup(l.tb, group)
		})
		all = append(all, m)
	}
	for _, m := range all {
		m.awaitSystemd()
	}
	return all
}

// awaitSystemd waits until the machine's systemd answers. Before the boot script has finished, a command would see the real
// machine's files.
func (m *Machine) awaitSystemd() {
	m.lab.tb.Helper()
	tick := time.NewTicker(20 * time.Millisecond)
	defer tick.Stop()
	for over := time.After(patience); ; {
		if strings.Contains(m.first.Output(), "booted") {
			if _, err := m.Try("systemctl show --property Version"); err == nil {
				return
			}
		}
		select {
		case <-tick.C:
		case <-m.first.Done():
			m.lab.tb.Skipf("a machine cannot be made here: %s", m.first.Output())
		case <-over:
			m.lab.tb.Fatalf("%s has no systemd after %v: %s", m.Name, patience, m.first.Output())
		}
	}
}

// Try runs a bash script as root on the machine, and returns its stdout and stderr.
func (m *Machine) Try(script string) (string, error) {
	pid := m.first.PID()
	systemd, err := os.ReadFile(fmt.Sprintf("/proc/%d/task/%d/children", pid, pid))
	if err != nil {
		return "", fmt.Errorf("look for the systemd of %s: %w", m.Name, err)
	}
	out, err := exec.Command("nsenter", "--target", strings.TrimSpace(string(systemd)), "--all", "env", "-i", "HOME=/root",
		"PATH=/usr/sbin:/usr/bin:/sbin:/bin", "bash", "-euo", "pipefail", "-c", script).CombinedOutput()
	return string(out), err
}

// newGroup makes a control group for a machine of the lab, and removes those that killed tests left.
func newGroup(tb testing.TB, name string) (string, error) {
	tb.Helper()
	for _, root := range []string{"/sys/fs/cgroup", "/sys/fs/cgroup/unified"} {
		var s unix.Statfs_t
		if err := unix.Statfs(root, &s); err == nil && s.Type == unix.CGROUP2_SUPER_MAGIC {
			left, _ := filepath.Glob(filepath.Join(root, mark+"*")) // the pattern is good
			for _, group := range left {
				if abandoned(filepath.Base(group)) {
					removeGroup(tb, group)
				}
			}
			group := filepath.Join(root, name)
			return group, os.Mkdir(group, 0o755)
		}
	}
	return "", fs.ErrNotExist
}

// removeGroup removes the control group of a lab's machine, and those in it, when what ran there has ended.
func removeGroup(tb testing.TB, group string) {
	tb.Helper()
	out, err := exec.Command("timeout", "30", "bash", "-c", `until ! grep -q "populated 1" "$0/cgroup.events"; do sleep 0.02; done
find "$0" -depth -type d -exec rmdir {} +`, group).CombinedOutput()
	if err != nil {
		tb.Errorf("remove the control group %s: %v: %s", group, err, out)
	}
}
