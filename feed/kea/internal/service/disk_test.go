package service

import (
	"strings"
	"testing"

	"golang.org/x/sys/unix"
)

func TestFullDiskNamesWhatIsLacking(t *testing.T) {
	for want, disk := range map[string]unix.Statfs_t{
		"no free inodes":      {Bsize: 4096, Bavail: 1000, Files: 40},
		"4 KiB of free space": {Bsize: 4096, Bavail: 1, Files: 40, Ffree: 1},
		"":                    {Bsize: 4096, Bavail: 1000}, // it counts no inodes
	} {
		if got := judgeDisk("leases.csv", &disk); (len(got) == 0) != (want == "") || want != "" && !strings.HasSuffix(got[0].GetText(), want) {
			t.Errorf("%v, want %q", got, want)
		}
	}
}
