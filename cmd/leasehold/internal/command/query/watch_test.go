package query_test

import (
	"strings"
	"testing"

	"github.com/leasehold/leasehold/cmd/leasehold/internal/command/query"
)

// TestWatchNamesTheFlags: flags that do not go together are named in the words of the command line.
func TestWatchNamesTheFlags(t *testing.T) {
	link := []string{"link-address", "2001:db8::1"}
	for name, tc := range map[string]struct {
		flags query.WatchFlags
		args  []string
		want  string // empty: nothing is wrong
	}{
		"everything, full":       {query.WatchFlags{Since: "now", Full: true}, nil, "--recover"},
		"everything, recovering": {query.WatchFlags{Since: "now", Full: true, Recover: []string{"link-address=2001:db8::1"}}, nil, ""},
		"a type, recovering":     {query.WatchFlags{Since: "now", Recover: []string{"link-address=2001:db8::1"}}, link, "--recover"},
		"a type, full":           {query.WatchFlags{Since: "now", Full: true}, link, ""},
		"full, since":            {query.WatchFlags{Since: "5", Full: true}, link, "--since"},
		"recover, no value":      {query.WatchFlags{Since: "now", Recover: []string{"link-address"}}, nil, "TYPE=VALUE"},
		"a link, no type":        {query.WatchFlags{Since: "now", Link: "2001:db8::1"}, nil, "--link"},
	} {
		_, err := tc.flags.Active(tc.args)
		switch {
		case tc.want == "" && err != nil:
			t.Errorf("%s: %v", name, err)
		case tc.want != "" && (err == nil || !strings.Contains(err.Error(), tc.want)):
			t.Errorf("%s: got %v, want one that names %s", name, err, tc.want)
		}
	}
}
