package etcfolder

import (
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
)

// Names in the folder.
const (
	nodeFile   = "leasehold.yaml"
	agentFile  = "feed.yaml"
	routesFile = "routes.yaml"
	agentKeys  = "feed-tls" // the folder in which `leasehold init` puts an agent's keys
)

// Owners holds the numeric ids of the users and groups that get the files.
type Owners struct {
	NodeUser, NodeGroup, AgentGroup int
	RoutesUser, RoutesGroup         int // 0 if the machine has no such user and group; routes.yaml is then treated like any other file
}

// folder holds what Protect needs to set the owners and modes of the files in one folder.
type folder struct {
	Owners
	dir                 string
	root                *os.Root
	node, agent, routes map[string]bool // the paths that each service's configuration names
}

// Protect makes root the owner of everything in a folder, and lets one group read each file. The agent's group gets feed.yaml, the files that
// it names, and the files in feed-tls. The group of `leasehold routes` gets routes.yaml and the files that it names. The node's group gets all
// other files. Protect changes nothing outside the folder, and continues after an error. A service never loses access to its own files
// meanwhile, so all services may run Protect at once.
func Protect(dir string, o Owners) error {
	dir, err := filepath.Abs(dir)
	if err == nil {
		dir, err = filepath.EvalSymlinks(dir)
	}
	f := folder{Owners: o, dir: dir}
	if err == nil {
		f.root, err = os.OpenRoot(dir)
	}
	if err != nil {
		return fmt.Errorf("open the folder: %w", err)
	}
	defer f.root.Close()
	var nodeErr, agentErr, routesErr error
	f.node, nodeErr = referencedFiles(filepath.Join(dir, nodeFile))
	f.agent, agentErr = referencedFiles(filepath.Join(dir, agentFile))
	if o.RoutesGroup != 0 {
		f.routes, routesErr = referencedFiles(filepath.Join(dir, routesFile))
	}
	errs := []error{nodeErr, agentErr, routesErr}
	found := map[string]fs.FileInfo{}
	_ = filepath.WalkDir(dir, func(path string, d fs.DirEntry, err error) error { // the errors are in errs
		var info fs.FileInfo
		if err == nil {
			info, err = d.Info()
		}
		switch {
		case err != nil:
			errs = append(errs, err)
		case info.IsDir():
			found[path] = info
		case info.Mode().IsRegular():
			found[path] = info
			// If a service's configuration cannot be read, the service keeps access to the files that it can read now.
			user, group := owner(info)
			if isBelow(filepath.Join(dir, agentKeys), path) || agentErr != nil && group == o.AgentGroup {
				f.agent[path] = true
			}
			if nodeErr != nil && user == o.NodeUser {
				f.node[path] = true
			}
			if routesErr != nil && (user == o.RoutesUser || group == o.RoutesGroup) {
				f.routes[path] = true
			}
		}
		return nil
	})
	for _, path := range slices.Backward(slices.Sorted(maps.Keys(found))) { // restrict the files before their folder becomes accessible
		errs = append(errs, f.setOwnerAndMode(path, found[path]))
	}
	return errors.Join(append(errs, f.checkOutsideFiles())...)
}

// setOwnerAndMode sets the owner, the group and the mode of a file or a folder.
func (f *folder) setOwnerAndMode(path string, info fs.FileInfo) error {
	user, group, mode := 0, f.NodeGroup, 0o640|info.Mode()&0o100|info.Mode()&0o100>>3
	var conflict error
	switch {
	case info.IsDir():
		mode = 0o750
		for _, files := range []map[string]bool{f.agent, f.routes} {
			for file := range files {
				if isBelow(path, file) {
					mode = 0o751 // the agent or the router must be able to reach its file
				}
			}
		}
	case !f.agent[path] && !f.routes[path]:
	case isPublicCertificate(path): // such as the authority's certificate, which the node may need too
		mode = 0o644
	case f.node[path] && f.agent[path]: // one key for two services: one is its owner, the other its group
		user, group, mode = f.NodeUser, f.AgentGroup, 0o440
		if f.routes[path] {
			conflict = fmt.Errorf("only two services can share %s: name a copy of it in %s", path, routesFile)
		}
	case f.node[path]:
		user, group, mode = f.NodeUser, f.RoutesGroup, 0o440
	case f.agent[path] && f.routes[path]:
		user, group, mode = f.RoutesUser, f.AgentGroup, 0o440
	case f.agent[path]:
		group = f.AgentGroup
	default:
		group = f.RoutesGroup
	}
	name, err := filepath.Rel(f.dir, path)
	if hasUser, hasGroup := owner(info); err == nil && (hasUser != user || hasGroup != group) {
		err = f.root.Lchown(name, user, group)
	}
	if err == nil && info.Mode().Perm() != mode {
		err = f.root.Chmod(name, mode)
	}
	if err != nil {
		return fmt.Errorf("set who may read %s: %w", path, err)
	}
	return conflict
}

// checkOutsideFiles checks the files that the agent's configuration names outside the folder. It returns an error for each file that the agent
// cannot read because only the node's group has access.
func (f *folder) checkOutsideFiles() error {
	var errs []error
	for _, file := range slices.Sorted(maps.Keys(f.agent)) {
		for path, need := file, fs.FileMode(0o004); !isBelow(f.dir, file) && path != filepath.Dir(path); path, need = filepath.Dir(path), 0o001 {
			info, err := os.Stat(path)
			if err != nil {
				continue // the agent reports it
			}
			if _, group := owner(info); group == f.NodeGroup && info.Mode()&need == 0 {
				errs = append(errs, fmt.Errorf("the agent needs %s, which belongs to the node's group: give it to the agent's group", path))
			}
		}
	}
	return errors.Join(errs...)
}

func isBelow(dir, path string) bool { return strings.HasPrefix(path, dir+string(filepath.Separator)) }

func owner(info fs.FileInfo) (user, group int) {
	s := info.Sys().(*syscall.Stat_t)
	return int(s.Uid), int(s.Gid)
}
