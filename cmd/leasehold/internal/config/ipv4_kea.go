package config

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
)

// BesideKea is the advice on how a node and Kea can both use port 67 on one machine.
const BesideKea = `Beside Kea, give the node an address that Kea does not use, never 0.0.0.0, ` +
	`and let Kea name its own: "interfaces": ["eth0/192.0.2.1"], not ["eth0"]`

var (
	keaComment    = regexp.MustCompile(`("(?:[^"\\]|\\.)*")|(?://|#).*|(?s:/\*.*?\*/)`) // also matches strings, which may contain comment marks
	keaInterfaces = regexp.MustCompile(`"interfaces"\s*:\s*\[([^]]*)]`)
)

// KeaConflicts warns if a kea-dhcp4 of this machine may want the node's port. root is where /etc and /proc are.
func (c *Config) KeaConflicts(root string) []Problem {
	at := c.Leasequery.ListenIPv4
	if at.Port() != 67 {
		return nil
	}
	for _, file := range keaFiles(root) {
		text, err := os.ReadFile(file)
		if errors.Is(err, fs.ErrNotExist) {
			continue
		}
		conflict := at.Addr().IsUnspecified() // the best guess if the list is unreadable, or is in an included file
		if list := keaInterfaces.FindSubmatch(keaComment.ReplaceAll(text, []byte("$1"))); list != nil {
			names := strings.Fields(strings.NewReplacer(`"`, " ", ",", " ").Replace(string(list[1])))
			conflict = slices.ContainsFunc(names, func(name string) bool {
				_, address, named := strings.Cut(name, "/")
				return !named || at.Addr().IsUnspecified() || address == at.Addr().String()
			})
		}
		if conflict {
			return []Problem{{Key: "leasequery.listen_ipv4", Text: "the Kea of " + file + " may want " + at.String() +
				" too: then the node does not start, or Kea serves nobody. " + BesideKea}}
		}
	}
	return nil
}

// keaFiles returns the configuration file of each kea-dhcp4 that runs in this network namespace, and Kea's default paths.
func keaFiles(root string) (files []string) {
	own, _ := os.Readlink(filepath.Join(root, "proc/self/ns/net"))    // there is none outside Linux
	processes, _ := filepath.Glob(filepath.Join(root, "proc/[0-9]*")) // only a wrong pattern gives an error
	for _, p := range processes {
		line, _ := os.ReadFile(filepath.Join(p, "cmdline")) // a process may end meanwhile
		words := strings.Split(string(line), "\x00")
		i := slices.Index(words[:len(words)-1], "-c")
		if filepath.Base(words[0]) != "kea-dhcp4" || i < 0 {
			continue
		}
		if network, err := os.Readlink(filepath.Join(p, "ns/net")); err == nil && network != own {
			continue
		}
		from := root
		if !filepath.IsAbs(words[i+1]) {
			from = filepath.Join(p, "cwd")
		}
		files = append(files, filepath.Join(from, words[i+1]))
	}
	return append(files, filepath.Join(root, "etc/kea/kea-dhcp4.conf"), filepath.Join(root, "usr/local/etc/kea/kea-dhcp4.conf"))
}
