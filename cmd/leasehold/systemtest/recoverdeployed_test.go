package systemtest

import (
	"encoding/json"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"go.yaml.in/yaml/v4"

	"github.com/leasehold/leasehold/cmd/leasehold/internal/dev/clitest"
	"github.com/leasehold/leasehold/internal/test/errtest"
	"github.com/leasehold/leasehold/internal/test/programtest"
)

// deployed is a node of a deployment that is shipped.
type deployed struct {
	name   string
	config string   // the shipped file
	sets   []string // what `leasehold server` gets beside it
}

// place is what a membership has of a node.
type place struct {
	Name string
	Raft string `json:"raft_address"`
	GRPC string `json:"grpc_address"`
}

// TestShippedDeploymentsAreRecovered: nodes of deploy/container and deploy/kubernetes have their names, addresses and certificates only from the
// arguments of `leasehold server`. With the same arguments a survivor's disk is inspected and recovered, and a snapshot restored.
func TestShippedDeploymentsAreRecovered(t *testing.T) {
	t.Parallel()
	c := startCluster(t, 3, quick...)
	feedAll(t, c.GRPC(), 200)
	saved := filepath.Join(t.TempDir(), "state")
	requireRun(t, "snapshot", "save", saved, "--cluster", c.Nodes[0].GRPC)
	for _, n := range c.Nodes {
		errtest.Must(t, n.Stop(time.Minute))
	}
	for _, d := range []deployed{composeNode(t), kubernetesNode(t)} {
		t.Run(d.name, func(t *testing.T) {
			survivor, empty := filepath.Join(t.TempDir(), "survivor"), filepath.Join(t.TempDir(), "empty")
			errtest.Must(t, os.CopyFS(survivor, os.DirFS(c.Nodes[0].DataDir())))
			in := func(dir string, args ...string) []string {
				return slices.Concat(args, []string{"--json", "--config", d.config}, d.sets, []string{"--set=data_dir=" + dir})
			}
			if status, _, said := clitest.Run(t, "recover", "inspect", "--config", d.config); status == 0 || !strings.Contains(said, "give this command the same") {
				t.Errorf("without the arguments of the server: status %d, %s", status, said)
			}
			var i inspectionReport
			requireJSON(t, &i, in(survivor, "recover", "inspect")...)
			if i.NodeID != c.Nodes[0].ID || len(i.Members) != 3 {
				t.Errorf("inspected: %+v", i)
			}
			var recovered, restored struct{ Members []place }
			requireJSON(t, &recovered, in(survivor, "recover", "--lost=node2", "--lost=node3")...)
			requireJSON(t, &restored, in(empty, "snapshot", "restore", saved)...)
			for _, m := range slices.Concat(recovered.Members, restored.Members) {
				for _, set := range []string{"--set=name=" + m.Name, "--set=raft.advertise=" + m.Raft, "--set=grpc.advertise=" + m.GRPC} {
					if !slices.Contains(d.sets, set) {
						t.Errorf("the new cluster has %s, but the node gets %q", set, d.sets)
					}
				}
			}
			if len(recovered.Members) != 1 || len(restored.Members) != 1 {
				t.Errorf("recovered %+v, restored %+v", recovered, restored)
			}
		})
	}
}

// podTemplate is as much of a StatefulSet as it takes to find the arguments of its pods.
type podTemplate struct {
	Spec struct {
		Template struct{ Spec podSpec }
	}
}

type podSpec struct{ Containers []struct{ Args []string } }

// TestOfflinePod: deploy/kubernetes/offline asks for a pod that runs a command once, on the volume of a node, with the arguments of the node.
func TestOfflinePod(t *testing.T) {
	t.Parallel()
	if _, err := exec.LookPath("jq"); err != nil {
		t.Skip("the script needs jq (Debian package jq)")
	}
	dir, folder := t.TempDir(), filepath.Join(clitest.Repository(t), "deploy/kubernetes")
	var whole any
	readYAML(t, filepath.Join(folder, "statefulset.yaml"), &whole)
	text, err := json.Marshal(whole)
	errtest.Must(t, err)
	errtest.Must(t, os.WriteFile(filepath.Join(dir, "set.json"), text, 0o644))
	kubectl := "#!/bin/sh\ncase \"$1 $2\" in\n'get statefulset') cat \"${0%/*}/set.json\" ;;\n'get pvc') echo it is there ;;\nrun*) for last; do :; done; echo \"${last#--overrides=}\" ;;\nesac\n"
	errtest.Must(t, programtest.Write(filepath.Join(dir, "kubectl"), []byte(kubectl)))
	cmd := exec.Command(filepath.Join(folder, "offline"), "leasehold-1", "recover", "--lost=leasehold-0", "--lost=leasehold-2")
	cmd.Env = append(os.Environ(), "PATH="+dir+":"+os.Getenv("PATH"))
	out, err := cmd.Output()
	errtest.Must(t, err)
	var pod struct {
		Spec struct {
			podSpec
			RestartPolicy string
			Volumes       []struct{ PersistentVolumeClaim struct{ ClaimName string } }
		}
	}
	errtest.Must(t, json.Unmarshal(out, &pod))
	var set podTemplate
	errtest.Must(t, json.Unmarshal(text, &set))
	want := append([]string{"recover", "--lost=leasehold-0", "--lost=leasehold-2"}, set.Spec.Template.Spec.Containers[0].Args[1:]...)
	if got := pod.Spec; !slices.Equal(got.Containers[0].Args, want) || got.RestartPolicy != "Never" || got.Volumes[1].PersistentVolumeClaim.ClaimName != "data-leasehold-1" {
		t.Errorf("the pod is %s", out)
	}
}

// composeNode is the first node of deploy/container.
func composeNode(t *testing.T) deployed {
	folder := filepath.Join(clitest.Repository(t), "deploy/container")
	var compose struct {
		Services map[string]struct{ Command []string }
	}
	readYAML(t, filepath.Join(folder, "compose.yaml"), &compose)
	sets := compose.Services["node1"].Command[1:]
	page, err := os.ReadFile(filepath.Join(clitest.Repository(t), "docs/containers.md"))
	errtest.Must(t, err)
	if command := " node1 recover --lost=node2 --lost=node3 " + strings.Join(sets, " ") + "\n"; !strings.Contains(string(page), command) {
		t.Errorf("docs/containers.md does not have%s", command)
	}
	return deployed{"compose", filepath.Join(folder, "leasehold.yaml"), sets}
}

// kubernetesNode is the first pod of deploy/kubernetes, with the certificates that docs/containers.md makes for it.
func kubernetesNode(t *testing.T) deployed {
	folder, dir := filepath.Join(clitest.Repository(t), "deploy/kubernetes"), t.TempDir()
	for _, args := range []string{"cluster-ca", "gossip-key", "node leasehold-0"} {
		requireRun(t, append(append([]string{"tls"}, strings.Fields(args)...), "--dir", dir)...)
	}
	text, err := os.ReadFile(filepath.Join(folder, "leasehold.yaml"))
	errtest.Must(t, err)
	config := filepath.Join(dir, "leasehold.yaml")
	errtest.Must(t, os.WriteFile(config, text, 0o644))
	var set podTemplate
	readYAML(t, filepath.Join(folder, "statefulset.yaml"), &set)
	values := strings.NewReplacer("$(POD_NAME)", "leasehold-0", "$(POD_NAMESPACE)", "default", "$(POD_IP)", "2001:db8::1")
	var sets []string
	for _, arg := range set.Spec.Template.Spec.Containers[0].Args[1:] {
		sets = append(sets, values.Replace(arg))
	}
	return deployed{"kubernetes", config, sets}
}

// readYAML reads the first document of a file.
func readYAML(t *testing.T, file string, into any) {
	t.Helper()
	text, err := os.ReadFile(file)
	errtest.Must(t, err)
	first, _, _ := strings.Cut(string(text), "\n---\n")
	errtest.Must(t, yaml.Load([]byte(first), into))
}
