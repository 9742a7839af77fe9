package feed

import "testing"

func TestMountedAlone(t *testing.T) {
	const root, disk = "21 1 8:1 / / rw - ext4 /dev/sda1 rw\n", "22 21 8:2 / /var rw - ext4 /dev/sda2 rw\n"
	for name, tc := range map[string]struct {
		mounts, file string
		want         bool
	}{
		"no mount":             {root + disk, "/var/lib/kea/l.csv", false},
		"its folder":           {root + "30 21 8:2 /lib/kea /kea rw - ext4 /dev/sda2 rw\n", "/kea/l.csv", false},
		"the file":             {root + "30 21 8:2 /lib/kea/l.csv /l.csv rw - ext4 /dev/sda2 rw\n", "/l.csv", true},
		"under the same name":  {root + "30 21 8:2 /var/l.csv /var/l.csv rw - ext4 /dev/sda2 rw\n", "/var/l.csv", true},
		"deleted since":        {root + "30 21 8:1 /l.csv//deleted /l.csv rw - ext4 /dev/sda1 rw\n", "/l.csv", true},
		"a space in its name":  {root + `30 21 8:2 /l.csv /my\040leases rw - ext4 /dev/sda2 rw` + "\n", "/my leases", true},
		"on itself":            {root + disk + "30 22 8:2 /lib/kea/l.csv /var/lib/kea/l.csv ro - ext4 /dev/sda2 rw\n", "/var/lib/kea/l.csv", false},
		"only a file above it": {root + "30 21 8:2 /x /l rw - ext4 /dev/sda2 rw\n", "/l.csv", false},
	} {
		if got := mountedAlone(tc.mounts, tc.file); got != tc.want {
			t.Errorf("%s: %v", name, got)
		}
	}
}
