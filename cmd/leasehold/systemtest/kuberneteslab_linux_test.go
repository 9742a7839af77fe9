package systemtest

import (
	"context"
	"errors"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"strings"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/leasehold/leasehold/cmd/leasehold/internal/dev/clitest"
	"github.com/leasehold/leasehold/internal/test/errtest"
)

// kubernetes is a lab of internal/tools/kubernetes: three machines, and a desk with a copy of deploy/kubernetes.
type kubernetes struct {
	t        *testing.T
	lab, dir string // the script, and the lab's folder
}

// loadImages runs on this machine. Kea's image has the installed program and its libraries.
const loadImages = `
lab=$1 dir=$2 work=$3
export PROGRAM=$4 BUILDAH_ISOLATION=chroot BUILDER="buildah --storage-driver vfs --root $work/images --runroot $work/run"
deploy/container/build registry.example.net/leasehold:v1.2.3
kea=$(command -v kea-dhcp4)
mkdir -p "$work"/kea/{run/kea,run/lock/kea,var} && ln -s ../run "$work/kea/var/run"
cp --parents --dereference "$kea" $(ldd "$kea" | grep -o '/[^ ]*') "$work/kea"
printf 'FROM scratch\nCOPY . /\nENV PATH=%s\n' "${kea%/*}" >"$work/kea/Containerfile"
$BUILDER build --tag registry.example.net/kea-dhcp4:v1.2.3 "$work/kea"
for name in leasehold kea-dhcp4; do
	$BUILDER push registry.example.net/$name:v1.2.3 "docker-archive:$work/$name.tar:registry.example.net/$name:v1.2.3"
	"$lab" image "$dir" <"$work/$name.tar"
done
install -D "$PROGRAM" "$dir/bin/leasehold"
tar -c -C deploy --exclude cluster-tls kubernetes | "$lab" in "$dir" 0 tar -x --no-same-owner
`

func startKubernetes(t *testing.T) *kubernetes {
	root, program := clitest.Repository(t), clitest.Binary(t)
	k := &kubernetes{t: t, lab: filepath.Join(root, "internal/tools/kubernetes/lab")}
	up := exec.Command(k.lab, "up")
	up.Stderr = t.Output()
	dir, err := up.Output()
	errtest.Must(t, err)
	k.dir = strings.TrimSpace(string(dir))
	t.Cleanup(func() {
		if t.Failed() {
			t.Log(k.try(`set +e; kubectl get pods,pvc -o wide; kubectl get events | tail -n 30; tail cluster-tls/prometheus.log
				kubectl get pods -o name | xargs -n 1 kubectl logs --all-containers --prefix --tail 40`))
		}
		if out, err := exec.Command(k.lab, "down", k.dir).CombinedOutput(); err != nil {
			t.Errorf("take the lab down: %v\n%s", err, out)
		}
	})
	load := exec.Command("bash", "-euc", loadImages, "images", k.lab, k.dir, t.TempDir(), program)
	load.Dir = root
	if out, err := load.CombinedOutput(); err != nil {
		t.Fatalf("load the images: %v\n%s", err, out)
	}
	return k
}

// kubernetesPatience is how long one step may take.
const kubernetesPatience = 6 * time.Minute

// try runs a script at the desk, in its copy of deploy/kubernetes.
func (k *kubernetes) try(script string, args ...string) (string, error) {
	ctx, cancel := context.WithTimeout(context.Background(), kubernetesPatience)
	defer cancel()
	cmd := exec.CommandContext(ctx, k.lab, "in", k.dir, "0", "bash", "-euo", "pipefail", "-c", "PATH=$HOME/bin:$PATH; cd kubernetes\n"+script, "desk")
	cmd.Args, cmd.WaitDelay = append(cmd.Args, args...), 10*time.Second // what still runs ends with the lab
	out, err := cmd.CombinedOutput()
	return strings.TrimSpace(string(out)), err
}

func (k *kubernetes) run(script string, args ...string) string {
	k.t.Helper()
	out, err := k.try(script, args...)
	if err != nil {
		k.t.Fatalf("%s %q: %v\n%s", script, args, err, out)
	}
	return out
}

// await repeats a script until it succeeds.
func (k *kubernetes) await(script string, args ...string) {
	k.t.Helper()
	k.run(`until out=$(bash -euo pipefail -c "$@" 2>&1); do ((SECONDS < 240)) || { echo "$out"; exit 1; }; sleep 0.5; done`,
		append([]string{script, "desk"}, args...)...)
}

// findBlock returns the commands of docs/containers.md that have these words.
func (k *kubernetes) findBlock(words string) string {
	k.t.Helper()
	for _, block := range clitest.CodeBlocks(k.t, "containers.md", "sh") {
		if strings.Contains(block, words) {
			return block
		}
	}
	k.t.Fatalf("docs/containers.md has no commands with %q", words)
	return ""
}

// listen opens a UDP socket at the desk.
func (k *kubernetes) listen(address string) net.PacketConn {
	runtime.LockOSThread() // after a failure it stays locked, so that no other goroutine gets it
	here, err := os.Open("/proc/thread-self/ns/net")
	errtest.Must(k.t, err)
	defer here.Close()
	desk, err := os.Open("/proc/" + strings.Fields(textOf(k.t, k.dir, "pid"))[0] + "/ns/net")
	errtest.Must(k.t, err)
	defer desk.Close()
	errtest.Must(k.t, unix.Setns(int(desk.Fd()), unix.CLONE_NEWNET))
	conn, err := net.ListenPacket("udp4", address)
	errtest.Must(k.t, errors.Join(err, unix.Setns(int(here.Fd()), unix.CLONE_NEWNET)))
	runtime.UnlockOSThread()
	k.t.Cleanup(func() { conn.Close() })
	return conn
}
