package config

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"reflect"
	"strings"

	"github.com/leasehold/leasehold/feed/iscdhcp"
	"github.com/leasehold/leasehold/feed/kea"
)

// Absent names the files of a checked configuration that are not there: a slip of the pen on the machine of the agent, nothing on
// another. What the agent makes itself (the socket and the state of dnsmasq) is not among them.
func (f *Feeder) Absent() (out []Problem) {
	f.files(func(key, path string, _ fileKind) {
		if _, err := os.Stat(path); errors.Is(err, fs.ErrNotExist) {
			out = append(out, Problem{Key: key, Text: fmt.Sprintf("there is no %s on this machine", path)})
		}
	})
	return out
}

// files calls visit for each configured file that the agent reads but does not create.
func (f *Feeder) files(visit func(key, path string, kind fileKind)) {
	walk("", reflect.ValueOf(f), "file", func(key string, v reflect.Value, tags reflect.StructTag) {
		path, kind := v.String(), fileKind(tags.Get("file"))
		if kind == fileURL {
			var local bool
			if path, local = strings.CutPrefix(path, "unix:"); !local && !strings.HasPrefix(path, "/") {
				return
			}
		}
		if path != "" && kind != fileWrite {
			visit(key, path, kind)
		}
	})
}

// Orphans names the lease files of a checked configuration that Kea does not write, as far as Kea's configuration file is on this machine.
func (f *Feeder) Orphans() (out []Problem) {
	for i, s := range f.Sources {
		if s.Kea == nil || s.Kea.Leases == "" || s.Kea.Config == "" {
			continue
		}
		if err := kea.CheckLeases(s.Kea.Leases, s.Kea.Config); errors.Is(err, kea.ErrOrphan) { // another error is the agent's to tell: it goes on without links
			out = append(out, Problem{Key: fmt.Sprintf("sources[%d].kea.leases", i), Text: err.Error()})
		}
	}
	return out
}

// Unseen names the configurations of dhcpd, as far as they are on this machine, with hosts that cannot be fed.
func (f *Feeder) Unseen() (out []Problem) {
	for i, s := range f.Sources {
		if s.ISC == nil || s.ISC.Config == "" {
			continue
		}
		if err := iscdhcp.CheckHosts(s.ISC.Config); errors.Is(err, iscdhcp.ErrFixedHosts) {
			out = append(out, Problem{Key: fmt.Sprintf("sources[%d].isc_dhcp.config", i), Text: err.Error()})
		}
	}
	return out
}
