package systemtest

import (
	"encoding/json"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"go.yaml.in/yaml/v4"

	"github.com/leasehold/leasehold/cluster/clustertest/hosted"
	"github.com/leasehold/leasehold/cluster/clustertest/netlab"
	"github.com/leasehold/leasehold/cmd/leasehold/config"
	"github.com/leasehold/leasehold/cmd/leasehold/internal/clitest"
	"github.com/leasehold/leasehold/internal/errtest"
	"github.com/leasehold/leasehold/internal/slowtest"
)

// object is as much of what Kubernetes is sent as it takes to run the pods of a StatefulSet.
type object struct {
	Kind     string
	Metadata struct{ Name string }
	Spec     struct {
		Replicas    int
		ServiceName string
		Ports       []struct{ Port int }
		Unready     bool `json:"publishNotReadyAddresses"`
		Template    struct {
			Spec struct {
				SecurityContext struct {
					RunAsUser, RunAsGroup, FSGroup int
					Sysctls                        []struct{ Name, Value string }
				}
				Containers []struct {
					Image string
					Args  []string
					Env   []struct {
						Name      string
						ValueFrom struct{ FieldRef struct{ FieldPath string } }
					}
				}
				Volumes []struct {
					Projected struct {
						Sources []struct{ ConfigMap, Secret struct{ Name string } }
					}
				}
			}
		}
	}
}

// kustomization is all that deploy/kubernetes uses of `kubectl apply -k`.
type kustomization struct {
	Version   string   `yaml:"apiVersion"`
	Kind      string   `yaml:"kind"`
	Resources []string `yaml:"resources"`
	Images    []struct {
		Name    string `yaml:"name"`
		NewName string `yaml:"newName"`
		NewTag  string `yaml:"newTag"`
	} `yaml:"images"`
	ConfigMaps []generator `yaml:"configMapGenerator"`
	Secrets    []generator `yaml:"secretGenerator"`
}

// generator makes a ConfigMap or a Secret of files.
type generator struct {
	Name    string   `yaml:"name"`
	Files   []string `yaml:"files"`
	Options struct {
		KeepName bool `yaml:"disableNameSuffixHash"`
	} `yaml:"options"`
}

// kubernetes runs the pods of deploy/kubernetes as Kubernetes would, each on a host of a lab.
type kubernetes struct {
	t       *testing.T
	dir     string // as the folder of the repository, with deploy/kubernetes and bin
	set     object
	files   string // what pods have in /etc/leasehold
	hosts   string // a file, in the place of DNS
	image   image
	lab     *netlab.Lab
	started int // hosts of pods
	pods    []*hosted.Node
}

// TestKubernetes does what docs/containers.md says, word for word. Kubernetes' types take each object, and the nodes their configuration. Then
// the pods run, find each other, and are moved to new addresses: one alone, and all at once. What relays are answered stays.
func TestKubernetes(t *testing.T) {
	slowtest.SkipUnlessLong(t, "the API of Kubernetes takes a minute to compile")
	t.Parallel()
	k := &kubernetes{t: t, dir: t.TempDir(), files: t.TempDir()}
	k.hosts = filepath.Join(k.dir, "hosts")
	k.apply()
	k.checkConfiguration()
	k.lab = netlab.New(t)
	k.image = buildImage(t)
	k.pods = make([]*hosted.Node, k.set.Spec.Replicas)
	k.move(0, 1, 2)
	for _, p := range k.pods {
		requireConfined(t, p.Process, "65532")
	}
	const identity = " --cluster-cert $0.pem --cluster-key $0.key --cluster-ca cluster-ca.pem --cluster "
	desk := filepath.Join(k.dir, "deploy/kubernetes/cluster-tls")
	agent, relay := k.lab.Host("agent"), k.lab.Host("relay")
	agent.Run("bash", "-euc", `cd "$1"; PATH=$2:$PATH; leasehold tls feeder kea-a; leasehold tls operator alice
echo '{"address":"2001:db8:1000::1","duid":"00:03:00:01:02:00:00:00:00:01","iaid":1,"valid":7200}' |
	leasehold feed push --source kea-a`+identity+k.pods[1].GRPC, "kea-a", desk, filepath.Join(k.dir, "bin"))
	k.requireAnswers(relay)
	k.move(2)
	k.requireAnswers(relay)
	k.move(0, 1, 2)
	k.requireAnswers(relay)
	status := agent.Run("bash", "-euc", `cd "$1"; "$2/leasehold" status`+identity+k.pods[0].GRPC, "alice", desk, filepath.Join(k.dir, "bin"))
	if strings.Count(status, "required") != 3 || strings.Count(status, "follower") != 2 {
		t.Errorf("status:\n%s", status)
	}
}

// apply runs the commands of the page, with a kubectl that only says what it is to send.
func (k *kubernetes) apply() {
	t := k.t
	t.Helper()
	root, bin := clitest.Repository(t), filepath.Join(k.dir, "bin")
	errtest.Must(t, os.CopyFS(filepath.Join(k.dir, "deploy/kubernetes"), os.DirFS(filepath.Join(root, "deploy/kubernetes"))))
	errtest.Must(t, os.Mkdir(bin, 0o755))
	errtest.Must(t, os.Symlink(clitest.Binary(t), filepath.Join(bin, "leasehold")))
	kubectl := "#!/bin/sh\n[ \"$1 $2\" = 'apply -k' ] && exec cp \"$3/kustomization.yaml\" applied.yaml\n"
	errtest.Must(t, os.WriteFile(filepath.Join(bin, "kubectl"), []byte(kubectl), 0o755))
	blocks := clitest.CodeBlocks(t, "containers.md", "sh")
	if len(blocks) != 2 {
		t.Fatalf("docs/containers.md has %d blocks of commands, want 2", len(blocks))
	}
	k.allow()
	cmd := exec.Command("bash", "-euc", blocks[1])
	cmd.Dir, cmd.Env = k.dir, append(os.Environ(), "PATH="+bin+":"+os.Getenv("PATH"))
	if out, err := cmd.CombinedOutput(); err != nil {
		t.Fatalf("%v\n%s", err, out)
	}
	text, err := os.ReadFile(filepath.Join(k.dir, "applied.yaml"))
	errtest.Must(t, err)
	var what kustomization
	errtest.Must(t, yaml.Load(text, &what, yaml.WithKnownFields()))
	args := []string{"run", "-gcflags=k8s.io/...=-N -l", "."} // it runs once: compiling it quickly counts for more
	for _, file := range what.Resources {
		args = append(args, filepath.Join(k.dir, "deploy/kubernetes", file))
	}
	var objects []object
	errtest.Must(t, json.Unmarshal([]byte(goCommand(t, filepath.Join(root, "internal/tools/manifests"), nil, args...)), &objects))
	k.take(what, objects)
}

// allow lets relays of the lab ask.
func (k *kubernetes) allow() {
	file := filepath.Join(k.dir, "deploy/kubernetes/leasehold.yaml")
	text, err := os.ReadFile(file)
	errtest.Must(k.t, err)
	text, err = config.Overlay(text, []string{`requestors=[{name: lab, prefixes: ["2001:db8:547::/64"]}]`})
	errtest.Must(k.t, err)
	errtest.Must(k.t, os.WriteFile(file, text, 0o644))
}

// take finds the StatefulSet, and lays the files of its volume out as its pods see them.
func (k *kubernetes) take(what kustomization, objects []object) {
	for _, o := range objects {
		if o.Kind == "StatefulSet" {
			k.set = o
		}
		for _, p := range o.Spec.Ports {
			if p.Port == 5470 && !o.Spec.Unready {
				k.t.Errorf("agents cannot connect through service %s while the nodes wait for them", o.Metadata.Name)
			}
		}
	}
	pod := k.set.Spec.Template.Spec
	if len(pod.Containers) != 1 || len(pod.Volumes) != 1 || k.set.Spec.Replicas != 3 || len(what.Images) != 1 || what.Images[0].Name != pod.Containers[0].Image {
		k.t.Fatalf("not the StatefulSet that this test knows: %+v", k.set)
	}
	files := map[string][]string{}
	for _, g := range what.ConfigMaps {
		files["ConfigMap/"+g.Name] = g.Files
	}
	for _, g := range what.Secrets {
		files["Secret/"+g.Name] = g.Files
	}
	for _, source := range pod.Volumes[0].Projected.Sources {
		for _, file := range slices.Concat(files["ConfigMap/"+source.ConfigMap.Name], files["Secret/"+source.Secret.Name]) {
			b, err := os.ReadFile(filepath.Join(k.dir, "deploy/kubernetes", file))
			errtest.Must(k.t, err)
			errtest.Must(k.t, os.WriteFile(filepath.Join(k.files, filepath.Base(file)), b, 0o440))
		}
	}
}

// checkConfiguration looks at what each node is told, as `leasehold config check` does.
func (k *kubernetes) checkConfiguration() {
	file := filepath.Join(k.files, "leasehold.yaml")
	text, err := os.ReadFile(file)
	errtest.Must(k.t, err)
	for i := range k.set.Spec.Replicas {
		var sets []string
		for _, arg := range k.arguments(i, "192.0.2.1") {
			if set, ok := strings.CutPrefix(arg, "--set="); ok {
				sets = append(sets, set)
			}
		}
		if c, warnings, err := config.Parse(file, text, sets); err != nil || len(warnings) > 0 || c.Name != k.name(i) {
			k.t.Errorf("the configuration of %s: %v, warnings %v", k.name(i), err, warnings)
		}
	}
}

func (k *kubernetes) name(i int) string { return fmt.Sprintf("%s-%d", k.set.Metadata.Name, i) }

var variable = regexp.MustCompile(`\$\((\w+)\)`)

// arguments are those of a pod's program, with the variables in them.
func (k *kubernetes) arguments(i int, address string) []string {
	c := k.set.Spec.Template.Spec.Containers[0]
	fields := map[string]string{"metadata.name": k.name(i), "metadata.namespace": "default", "status.podIP": address}
	values := map[string]string{}
	for _, v := range c.Env {
		values[v.Name] = fields[v.ValueFrom.FieldRef.FieldPath]
	}
	var out []string
	for _, arg := range c.Args {
		out = append(out, variable.ReplaceAllStringFunc(arg, func(s string) string { return values[s[2:len(s)-1]] }))
	}
	return out
}

// move ends pods, starts them at new addresses, and waits until all are ready.
func (k *kubernetes) move(pods ...int) {
	k.t.Helper()
	for _, i := range pods {
		if p := k.pods[i]; p != nil {
			p.Kill()
		}
		k.started++
		h := k.lab.Host(fmt.Sprintf("pod%d", k.started))
		k.pods[i] = &hosted.Node{Name: k.name(i), Host: h, GRPC: h.AddrPort(5470), HTTP: h.AddrPort(5473), Leasequery: h.AddrPort(547)}
	}
	k.tellNames()
	for _, i := range pods {
		k.start(i)
	}
	hosted.AwaitReady(clitest.Deadline(k.t, time.Minute), k.t, k.pods)
}

// tellNames gives each pod its name, and the headless service the addresses of all.
func (k *kubernetes) tellNames() {
	text := "127.0.0.1 localhost\n::1 localhost\n"
	for _, p := range k.pods {
		text += fmt.Sprintf("%s %s.%s.default.svc %[3]s\n", p.Host.Addr, p.Name, k.set.Spec.ServiceName)
	}
	errtest.Must(k.t, os.WriteFile(k.hosts, []byte(text), 0o644))
}

// start starts a pod as its security context says, with the volume that it had before.
func (k *kubernetes) start(i int) {
	p, as := k.pods[i], k.set.Spec.Template.Spec.SecurityContext
	for _, s := range as.Sysctls {
		p.Host.Sysctl(strings.ReplaceAll(s.Name, ".", "/"), s.Value)
	}
	data := filepath.Join(k.dir, p.Name)
	if err := os.Mkdir(data, 0o755); err == nil { // a new volume, as a file system begins
		errtest.Must(k.t, os.Mkdir(filepath.Join(data, "lost+found"), 0o700))
		k.own(data, as.FSGroup, os.ModeSetgid|0o775)
	}
	files, err := filepath.Glob(k.files + "/*")
	errtest.Must(k.t, err)
	for _, file := range files {
		k.own(file, as.FSGroup, 0o440)
	}
	c := container{image: k.image, user: fmt.Sprintf("%d:%d", as.RunAsUser, as.RunAsGroup), args: k.arguments(i, p.Host.Addr.String()),
		configuration: k.files, data: data, hosts: k.hosts}
	p.Process = c.start(k.t, p.Host)
}

func (k *kubernetes) own(path string, group int, mode os.FileMode) {
	errtest.Must(k.t, os.Chown(path, 0, group))
	errtest.Must(k.t, os.Chmod(path, mode))
}

// requireAnswers has a relay ask each pod for the lease, over TCP and UDP.
func (k *kubernetes) requireAnswers(relay *netlab.Host) {
	k.t.Helper()
	for _, p := range k.pods {
		for _, over := range []string{"--udp", "--udp=false"} {
			out, err := relay.TryRun(clitest.Binary(k.t), "query", "2001:db8:1000::1", "--server", p.Leasequery, over)
			if err != nil || !strings.Contains(out, "2001:db8:1000::1") {
				k.t.Errorf("%s, %s: %v\n%s", p.Name, over, err, out)
			}
		}
	}
}
