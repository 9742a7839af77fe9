package etcfolder

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/leasehold/leasehold/internal/test/errtest"
)

var owners = Owners{NodeUser: 11, NodeGroup: 12, AgentGroup: 13, RoutesUser: 14, RoutesGroup: 15}

// What a file's owner, group and mode are.
const (
	nodes, agents, both, all = "0:12 640", "0:13 640", "11:13 440", "0:12 644"
	routers                  = "0:15 640"
	closed, passable         = "0:12 750", "0:12 751"
)

const certificate = "-----BEGIN CERTIFICATE-----\n"

// write makes a folder with files that everybody can read.
func write(t *testing.T, files map[string]string) string {
	t.Helper()
	dir := t.TempDir()
	if err := os.Chown(dir, owners.NodeUser, owners.NodeGroup); err != nil {
		t.Skip("needs root")
	}
	for name, text := range files {
		errtest.Must(t, os.MkdirAll(filepath.Dir(filepath.Join(dir, name)), 0o755))
		errtest.Must(t, os.WriteFile(filepath.Join(dir, name), []byte(strings.ReplaceAll(text, "DIR", dir)), 0o644))
	}
	return dir
}

func require(t *testing.T, dir string, want map[string]string) {
	t.Helper()
	for name, want := range want {
		info, err := os.Stat(filepath.Join(dir, name))
		errtest.Must(t, err)
		user, group := owner(info)
		if got := fmt.Sprintf("%d:%d %o", user, group, info.Mode().Perm()); got != want {
			t.Errorf("%s is %s, want %s", name, got, want)
		}
	}
}

func TestEachServiceGetsItsOwnFiles(t *testing.T) {
	for name, tc := range map[string]struct{ files, want map[string]string }{
		"a node alone": {
			map[string]string{nodeFile: "key: tls/a.key", "tls/a.key": "", "tls/a.pem": certificate},
			map[string]string{".": closed, "tls": closed, nodeFile: nodes, "tls/a.key": nodes, "tls/a.pem": nodes},
		},
		"as init writes them": {
			map[string]string{nodeFile: "key: cluster-tls/a.key", agentFile: "key: feed-tls/b.key", "cluster-tls/a.key": "", "feed-tls/b.key": "", "feed-tls/former.key": ""},
			map[string]string{".": passable, "cluster-tls": closed, "feed-tls": passable, nodeFile: nodes, "cluster-tls/a.key": nodes,
				agentFile: agents, "feed-tls/b.key": agents, "feed-tls/former.key": agents},
		},
		"a router": {
			map[string]string{nodeFile: "", routesFile: "tls: {key: tls/r.key, ca: tls/ca.pem}", "tls/r.key": "", "tls/ca.pem": certificate, "tls/a.key": ""},
			map[string]string{".": passable, "tls": passable, nodeFile: nodes, routesFile: routers, "tls/r.key": routers, "tls/ca.pem": all, "tls/a.key": nodes},
		},
		"a router that shares keys": {
			map[string]string{nodeFile: "key: a.key", agentFile: "key: b.key", routesFile: "[a.key, b.key]", "a.key": "", "b.key": ""},
			map[string]string{routesFile: routers, "a.key": "11:15 440", "b.key": "14:13 440"},
		},
		"all in one folder": {
			map[string]string{nodeFile: "{key: tls/a.key, ca: tls/ca.pem, other: tls/host.pem}",
				agentFile:   "{tls: {key: DIR/tls/b.key, ca: tls/ca.pem}, sources: [{password_file: password, key: tls/host.pem, unused: 1}]}",
				"tls/a.key": "", "tls/b.key": "", "tls/ca.pem": certificate, "tls/host.pem": certificate + "-----BEGIN PRIVATE KEY-----", "password": "", "unused": ""},
			map[string]string{"tls": passable, "tls/a.key": nodes, "tls/b.key": agents, "tls/ca.pem": all, "tls/host.pem": both, "password": agents, "unused": nodes},
		},
	} {
		t.Run(name, func(t *testing.T) {
			dir := write(t, tc.files)
			for range 2 {
				errtest.Must(t, Protect(dir, owners))
				require(t, dir, tc.want)
			}
		})
	}
}

func TestAMistakeTakesNoKeyAway(t *testing.T) {
	dir := write(t, map[string]string{nodeFile: "key: host.key", agentFile: "[b.key, host.key]", routesFile: "key: r.key", "b.key": "", "host.key": "", "r.key": ""})
	errtest.Must(t, Protect(dir, owners))
	for _, file := range []string{nodeFile, agentFile, routesFile} {
		errtest.Must(t, os.WriteFile(filepath.Join(dir, file), []byte("key: ["), 0o600))
		if err := Protect(dir, owners); err == nil || !strings.Contains(err.Error(), file) {
			t.Errorf("%v, want an error that names %s", err, file)
		}
		require(t, dir, map[string]string{".": passable, agentFile: agents, "b.key": agents, "host.key": both, "r.key": routers})
	}
}

func TestThreeServicesCannotShareAKey(t *testing.T) {
	dir := write(t, map[string]string{nodeFile: "key: host.key", agentFile: "key: host.key", routesFile: "key: host.key", "host.key": ""})
	if err := Protect(dir, owners); err == nil || !strings.Contains(err.Error(), "name a copy of it in routes.yaml") {
		t.Errorf("%v, want an error that says what to do", err)
	}
	require(t, dir, map[string]string{"host.key": both})
}

func TestFilesElsewhereStayAsTheyAre(t *testing.T) {
	elsewhere := write(t, map[string]string{"b.key": ""})
	key := filepath.Join(elsewhere, "b.key")
	errtest.Must(t, os.Chown(key, 0, owners.NodeGroup))
	errtest.Must(t, os.Chmod(key, 0o640))
	dir := write(t, map[string]string{agentFile: "key: link"})
	errtest.Must(t, os.Symlink(key, filepath.Join(dir, "link")))
	if err := Protect(dir, owners); err == nil || !strings.Contains(err.Error(), "b.key, which belongs to the node's group") {
		t.Errorf("%v, want an error that names the key", err)
	}
	require(t, elsewhere, map[string]string{"b.key": nodes})
}
