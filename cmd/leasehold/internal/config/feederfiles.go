package config

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"reflect"
	"strings"

	"github.com/leasehold/leasehold/feed/kea"
)

// Absent returns a warning for each configured file that does not exist. The configuration must already be validated. On the agent's machine a
// missing file is probably a typing error; on another machine it is normal. Files that the agent creates (the socket and the state file for
// dnsmasq) are skipped.
func (f *Feeder) Absent() (out []Problem) {
	f.forEachFile(func(key, path string, _ fileKind) {
		if _, err := os.Stat(path); errors.Is(err, fs.ErrNotExist) {
			out = append(out, Problem{Key: key, Text: fmt.Sprintf("there is no %s on this machine", path)})
		}
	})
	return out
}

// forEachFile calls visit for each configured file that the agent reads but does not create.
func (f *Feeder) forEachFile(visit func(key, path string, kind fileKind)) {
	walkTagged("", reflect.ValueOf(f), "file", func(key string, v reflect.Value, tags reflect.StructTag) {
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

// Orphans compares the lease file of each Kea source with Kea's own configuration file. It returns a problem for each lease file that Kea does
// not write. A source is skipped if Kea's configuration file is not on this machine.
func (f *Feeder) Orphans() (out []Problem) {
	for i, s := range f.Sources {
		if s.Kea == nil || s.Kea.Leases == "" || s.Kea.Config == "" {
			continue
		}
		if err := kea.CheckLeases(s.Kea.Leases, s.Kea.Config); errors.Is(err, kea.ErrOrphan) { // the agent logs other errors, and runs without links
			out = append(out, Problem{Key: fmt.Sprintf("sources[%d].kea.leases", i), Text: err.Error()})
		}
	}
	return out
}
