package cluster_test

import (
	"maps"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/leasehold/leasehold/cluster"
)

const (
	tracedCalls     = "/^(openat|mkdirat|linkat|unlinkat|renameat2?|write|pwrite64|ftruncate|copy_file_range|fsync|fdatasync)$"
	acknowledgement = "acknowledged: "
)

// unsynced says what a power cut could take of a file or folder. Only a sync of the folder above saves a name, or its removal.
type unsynced struct{ name, data bool }

// pageCache has the nodes' files and folders, by path.
type pageCache map[string]unsynced

// checkTrace follows the output of strace for the nodes below dir, and returns the number of acknowledgements. It checks that
//   - everything is synced at an acknowledgement,
//   - a file, or the content of a folder, is synced before it is renamed,
//   - snapshots are synced before the log changes, since that change may cut it.
func checkTrace(t *testing.T, dir, trace string) (acknowledgements int) {
	callName := regexp.MustCompile(`^\d+ +(\w+)\(`)
	nodePath := regexp.MustCompile(`[<"]` + regexp.QuoteMeta(dir) + `/[^/]+(/[^>"]+)[>"]`) // without the folder that t.TempDir adds
	cache := pageCache{}
	var writes strings.Builder // since the last acknowledgement
	for line := range strings.Lines(trace) {
		if _, mark, ok := strings.Cut(line, `"`+acknowledgement); ok {
			fields := strings.Split(mark, "|")
			what, evidence := fields[0], fields[1]
			if !strings.Contains(writes.String(), evidence) {
				t.Errorf("%s is acknowledged before any write with %q", what, evidence)
			}
			cache.requireSynced(t, "/", what+" is acknowledged")
			writes.Reset()
			acknowledgements++
			continue
		}
		call, paths := callName.FindStringSubmatch(line), nodePath.FindAllStringSubmatch(line, 2)
		if call == nil || paths == nil || mayBeLost(paths[0][1]) {
			continue
		}
		path, target := paths[0][1], paths[len(paths)-1][1]
		switch call[1] {
		case "openat":
			if _, exists := cache[path]; !exists && strings.Contains(line, "O_CREAT") {
				cache[path] = unsynced{name: true}
			}
		case "mkdirat", "linkat", "unlinkat":
			// The test makes the folders above a node's. os.RemoveAll deletes by descriptor, and only snapshots that may come back.
			if strings.Contains(target, "/node-") && strings.Contains(line, "AT_FDCWD") {
				cache[target] = unsynced{name: true}
			}
		case "copy_file_range":
			cache.write(target)
		case "write", "pwrite64", "ftruncate":
			if folder, name := filepath.Split(path); name == "raft.db" {
				cache.requireSynced(t, folder+"snapshots/", "the log changes")
			}
			cache.write(path)
			writes.WriteString(line)
		case "renameat", "renameat2":
			if cache[path].data {
				t.Errorf("%s is renamed before its data is synced", path)
			}
			cache.requireSynced(t, path+"/", "a folder is renamed")
			cache.rename(path, target)
		case "fsync", "fdatasync":
			cache.sync(path)
		}
	}
	return acknowledgements
}

// mayBeLost reports whether safety does not need a file: the hints where other nodes are, or Raft's check that it may write snapshots.
func mayBeLost(path string) bool {
	return strings.Contains(path, cluster.PeersFile) || filepath.Base(path) == "permTest"
}

func (c pageCache) write(path string) { c[path] = unsynced{name: c[path].name, data: true} }

func (c pageCache) sync(synced string) {
	for path, u := range c {
		c[path] = unsynced{name: u.name && filepath.Dir(path) != synced, data: u.data && path != synced}
	}
}

func (c pageCache) rename(from, to string) {
	for path, u := range maps.Clone(c) {
		if strings.HasPrefix(path+"/", from+"/") {
			delete(c, path)
			c[to+path[len(from):]] = u
		}
	}
	c[to] = unsynced{name: true, data: c[to].data}
}

func (c pageCache) requireSynced(t *testing.T, prefix, when string) {
	t.Helper()
	for _, path := range slices.Sorted(maps.Keys(c)) {
		if strings.HasPrefix(path, prefix) && c[path] != (unsynced{}) {
			t.Errorf("%s while %s is not synced: %+v", when, path, c[path])
			c[path] = unsynced{} // report it once
		}
	}
}
