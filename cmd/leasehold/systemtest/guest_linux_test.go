package systemtest

import (
	"flag"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"strings"
	"syscall"
	"testing"

	"github.com/leasehold/leasehold/cmd/leasehold/internal/dev/clitest"
	"github.com/leasehold/leasehold/internal/test/errtest"
)

// guestVariable is set for a test that runInGuest has started.
const guestVariable = "LEASEHOLD_GUEST"

// runInGuest runs a top-level test again, on Debian's kernel in qemu.
func runInGuest(t *testing.T) {
	if os.Getenv(guestVariable) != "" {
		t.Fatal("the guest's kernel lacks that, too")
	}
	if runtime.GOARCH != "amd64" {
		t.Skip("the guest runs this machine's programs, and is an amd64")
	}
	for program, debian := range map[string]string{"qemu-system-x86_64": "qemu-system-x86", "busybox": "busybox-static", "depmod": "kmod"} {
		needs(t, program, debian)
	}
	scripts := filepath.Join(clitest.Repository(t), "internal/tools/kernel")
	kernel := filepath.Join(clitest.Repository(t), ".tools/kernel")
	if out, err := exec.Command(scripts+"/unpack", kernel).CombinedOutput(); err != nil {
		t.Fatalf("unpack Debian's kernel: %v\n%s", err, out)
	}
	self, err := os.Executable()
	errtest.Must(t, err)
	_, subtests, _ := strings.Cut(flag.Lookup("test.run").Value.String(), "/")
	guest := exec.Command(scripts+"/run", kernel, "env", guestVariable+"=1", "LEASEHOLD_INTEROP=1", clitest.ProgramVariable+"="+clitest.Binary(t),
		self, "-test.v", "-test.run", "^"+t.Name()+"$/"+subtests)
	guest.Stdout = t.Output()
	guest.Stderr = guest.Stdout
	guest.SysProcAttr = &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL}
	runtime.LockOSThread() // that signal comes when the thread ends
	defer runtime.UnlockOSThread()
	errtest.Must(t, guest.Run())
}
