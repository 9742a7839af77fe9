package systemtest

import (
	"encoding/json"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"testing"

	"github.com/leasehold/leasehold/cluster/clustertest/netlab"
	"github.com/leasehold/leasehold/cmd/leasehold/internal/dev/clitest"
	"github.com/leasehold/leasehold/internal/test/errtest"
)

// image is what buildah made of deploy/container/Containerfile.
type image struct {
	root   string // its files
	Config struct {
		User            string
		Entrypoint, Cmd []string
		Env             []string
	}
}

// buildImage builds the image of the program. It skips the test where there is no buildah.
func buildImage(t *testing.T) image {
	t.Helper()
	if _, err := exec.LookPath("buildah"); err != nil {
		t.Skip("images need buildah (Debian package buildah)")
	}
	program, dir := clitest.Binary(t), t.TempDir()
	errtest.Must(t, os.Mkdir(filepath.Join(dir, "bin"), 0o755))
	copyProgram(t, program, filepath.Join(dir, "bin/leasehold"))
	errtest.Must(t, os.WriteFile(filepath.Join(dir, "LICENSE"), []byte(textOf(t, clitest.Repository(t), "LICENSE")), 0o644))
	store := t.TempDir()
	buildah := func(args ...string) []byte {
		t.Helper()
		cmd := exec.Command("buildah", append([]string{"--storage-driver", "vfs", "--root", store + "/images", "--runroot", store + "/run"}, args...)...)
		var errs strings.Builder
		cmd.Env, cmd.Stderr = append(os.Environ(), "BUILDAH_ISOLATION=chroot"), &errs
		out, err := cmd.Output()
		if err != nil {
			t.Fatalf("buildah %v: %v\n%s%s", args, err, out, errs.String())
		}
		return out
	}
	i := image{root: filepath.Join(store, "root")}
	errtest.Must(t, os.Mkdir(i.root, 0o755)) // buildah would keep it to root
	buildah("build", "--tag", "leasehold", "--output", i.root, "--file", filepath.Join(clitest.Repository(t), "deploy/container/Containerfile"), dir)
	var inspected struct{ OCIv1 *image }
	inspected.OCIv1 = &i
	errtest.Must(t, json.Unmarshal(buildah("inspect", "--type", "image", "leasehold"), &inspected))
	return i
}

// containerScript gives a program the files of an image, read-only, with a configuration, a folder for its data and a table of host names laid
// over them, and ends as that program. Its mounts end with it.
const containerScript = `
here=$1 image=$2 configuration=$3 data=$4 hosts=$5 root=$1/root; shift 5
mount -t tmpfs none "$here"
mkdir "$here"/{upper,work,root}
mount -t overlay -o "lowerdir=$image,upperdir=$here/upper,workdir=$here/work" none "$root"
mkdir -p "$root"/{proc,etc/leasehold}
touch "$root/etc/hosts"
mount -t proc proc "$root/proc"
mount --bind "$data" "$root/var/lib/leasehold"
mount --bind "$hosts" "$root/etc/hosts"
mount --bind "$configuration" "$root/etc/leasehold"
mount -o remount,bind,ro "$root/etc/leasehold"
mount -o remount,bind,ro "$root"
exec setpriv --no-new-privs env -i "$@"
`

// container is what a runtime is told of a container.
type container struct {
	image               image
	args                []string // empty: the image's
	configuration, data string   // folders
	hosts               string   // a file
}

// start runs a container on a host of the lab. The process is that of the program.
func (c *container) start(t *testing.T, h *netlab.Host) *netlab.Process {
	t.Helper()
	here := t.TempDir()
	user, args := c.image.Config.User, c.args
	if len(args) == 0 {
		args = c.image.Config.Cmd
	}
	all := []string{"--mount", "bash", "-euc", containerScript, "container", here, c.image.root, c.configuration, c.data, c.hosts}
	all = append(all, c.image.Config.Env...)
	all = append(all, "/usr/sbin/chroot", "--userspec="+user, here+"/root")
	all = append(append(all, c.image.Config.Entrypoint...), args...)
	return h.Start("unshare", all...)
}

// requireConfined wants a program to run as nobody special, without capabilities, and on a read-only root.
func requireConfined(t *testing.T, p *netlab.Process, user string) {
	t.Helper()
	status, err := os.ReadFile("/proc/" + strconv.Itoa(p.PID()) + "/status")
	errtest.Must(t, err)
	mounts, err := os.ReadFile("/proc/" + strconv.Itoa(p.PID()) + "/mountinfo")
	errtest.Must(t, err)
	for _, want := range []string{"Uid:\t" + user + "\t", "CapEff:\t0000000000000000\n", "CapPrm:\t0000000000000000\n", "NoNewPrivs:\t1\n"} {
		if !strings.Contains(string(status), want) {
			t.Errorf("the process has no %q in its status:\n%s", want, status)
		}
	}
	for mount := range strings.Lines(string(mounts)) {
		if f := strings.Fields(mount); f[4] == "/" && !strings.HasPrefix(f[5], "ro") {
			t.Errorf("its root can be written: %s", mount)
		}
	}
}
