package filewatch

import "testing"

func TestOnlyTheFileSystemCountsAsReadOnly(t *testing.T) {
	const mounts = `30 1 8:1 / / ro,relatime shared:1 - ext4 /dev/sda1 rw,errors=remount-ro
31 30 8:2 / /a rw - ext4 /dev/sda2 ro,errors=remount-ro
32 30 8:3 / /b rw - ext4 /dev/sda3 rw,emergency_ro
`
	for mount, want := range map[[2]string]bool{{"30", "8:1"}: false, {"31", "0:50"}: true, {"0", "8:3"}: true, {"0", "8:4"}: false} {
		if isReadOnly(mounts, mount[0], mount[1]) != want {
			t.Errorf("%v: want %v", mount, want)
		}
	}
}
