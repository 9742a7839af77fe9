package config

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/leasehold/leasehold/internal/test/errtest"
)

// TestMistakesInYAML: the line that has the mistake is named, with what is wrong in it.
func TestMistakesInYAML(t *testing.T) {
	for name, tc := range map[string]struct{ file, want string }{
		"no space after a colon":      {"name: n\ndata_dir:/d\nraft: {}\n", `line 2: a space is missing after the colon: write  data_dir: /d`},
		"the same in the last line":   {"name: n\ndata_dir:/d\n", `line 2: a space is missing after the colon: write  data_dir: /d`},
		"the same in the first":       {"name:n\ndata_dir: /d\n", `line 1: a space is missing after the colon: write  name: n`},
		"the same alone":              {"data_dir:/d\n", `line 1: a space is missing after the colon: write  data_dir: /d`},
		"the same below a key":        {minimal + "raft:\n  listen:\"a:1\"\n  advertise: b\n", `line 4: a space is missing after the colon: write  listen: "a:1"`},
		"the same as the whole value": {minimal + "raft:\n  listen:\"a:1\"\n", `line 4: raft: a space is missing after the colon: write  listen: "a:1"`},
		"the same in braces":          {minimal + "raft: {listen:x}\n", `line 3: raft: a space is missing after the colon: write  listen: x`},
		"no space after a dash":       {minimal + "requestors:\n  -name: a\n    prefixes: [x]\n", `line 4: a space is missing after the dash: write  - name: a`},
		"tab":                         {minimal + "raft:\n\tlisten: a\n", `line 4: begins with a tab: use spaces`},
		"tab after spaces":            {minimal + "raft:\n  listen: a\n \tadvertise: a\n", `line 5: begins with a tab: use spaces`},
		"one space too many":          {"name: n\n\n# the folder\n data_dir: /d\n", `line 4: begins with 1 space, want 0: keys that belong together`},
		"too far left":                {minimal + "raft:\n    listen: x\n  advertise: x\n", `line 5: begins with 2 spaces, want 0 or 4: keys`},
		"too far left in a list":      {minimal + "requestors:\n  - name: a\n  prefixes: [x]\n", `line 5: begins with 2 spaces, want 0 or 4: keys`},
		"item of a list":              {minimal + "cluster:\n  join:\n    - a\n   - b\n", `line 6: begins with 3 spaces, want 4: keys`},
		"no closing quote":            {"name: \"n\ndata_dir: /d\nraft: {}\n", `line 1: a quote " is missing at the end of the value: write  name: "n"`},
		"quotes after it":             {"name: \"n # me\ndata_dir: \"/d\"\nraft: {}\n", `line 1: a quote " is missing at the end of the value: write  name: "n"`},
		"no closing quote in a list":  {minimal + "cluster: {join: [\"a, \"b\"]}\nraft: {}\n", "line 3: "},
		"no closing bracket":          {minimal + "cluster:\n  join: [a, b\nraft: {}\n", `line 4: a closing bracket ] is missing: write  join: [a, b]`},
		"one bracket too many":        {minimal + "raft: {listen: x}}\nbulk: {}\n", `line 3: has one closing bracket too many: write  raft: {listen: x}`},
		"no colon":                    {minimal + "bulk:\n  idle_timeout 5s\n  rate: 1\n", `line 4: a colon is missing after the key: write  idle_timeout: 5s`},
		"as in other formats":         {"name = n\ndata_dir = /d\n", `line 1: a colon is missing after the key: write  name: n`},
		"colon in a value":            {"name: a: b\ndata_dir: /d\n", `line 1: the value needs quotes: write  name: 'a: b'`},
		"character of YAML's own":     {"name: @n\ndata_dir: /d\n", `line 1: the value needs quotes: write  name: '@n'`},
		"key twice":                   {minimal + "raft:\n  listen: a\n  listen: b\n", `line 5: key "listen" is there twice: the first is in line 4`},
		"second document":             {minimal + "---\nname: m\n", `line 3: a second document begins here`},
		"the same after a comment":    {"# me\n---\nname: n\n---\nname: m\n", `line 4: a second document begins here`},
		"a key in the same line":      {minimal + "log: level: debug\n", `line 3: the value needs quotes: write  log: 'level: debug'  or, if this is a key or a list of its own, write it on the next line, further right`},
		"a list in the same line":     {minimal + "requestors: - name: a\n", `write  requestors: '- name: a'  or, if this is a key or a list of its own, write it on`},
		"too far right after an item": {"cluster:\n  - node1:5470\n    tls:\n", `line 3: begins with 4 spaces, want 0`},
		"the same after a name":       {"cluster:\n  - node1\n    tls:\n", `line 3: begins with 4 spaces, want 0`},
		"the same after an address":   {"cluster:\n  - fd00:a::1\n    tls:\n", `line 3: begins with 4 spaces, want 0`},
		"the same after brackets":     {"cluster:\n  join: [a, b]\n    tls: x\nraft: {}\n", `line 3: begins with 4 spaces, want 0 or 2`},
		"no space in an item":         {minimal + "requestors:\n  - name:a\n    prefixes: [x]\n", `line 4: a space is missing after the colon: write  - name: a`},
		"# in quotes before it":       {minimal + "requestors:\n  - name: \"CMTS #3\"\n     relayed: allow\n", `line 5: begins with 5 spaces, want 0 or 4`},
		"# in single quotes":          {minimal + "requestors:\n  - name: 'it''s #3' # x\n     relayed: allow\n", `line 5: begins with 5 spaces, want 0 or 4`},
		"comment before it":           {minimal + "raft:\n  listen: a # x\n   advertise: a\n", `line 5: begins with 3 spaces, want 0 or 2`},
		"no dash before an item":      {minimal + "requestors:\n  - name: a\n    prefixes: [x]\n  name: b\n", `want 0 or 4: keys that belong together begin with the same number of spaces. If a new item begins here, write  - name: b`},
		"a space before the first":    {"# me\n name: n\ndata_dir: /d\n", `line 2: begins with 1 space, want 0: keys`},
		"a comment first":             {"# me\nname:n\ndata_dir:/d\n", `line 2: a space is missing after the colon: write  name: n`},
		"other ends of lines":         {"name: n\u2028data_dir: /d\u2028log: {}\u2028raft: {listen: \"x", `line 1: `},
		"no text":                     {"name: n\ndata_dir: \x01\n", `line 2: has the character '\x01'`},
		"another mistake":             {minimal + "log: {level: [a: b: c]}\n", `line 3: this is not YAML: look at its spaces, quotes and brackets (did not find`},
		"two mistakes":                {"name:n\ndata_dir:/d\n", `line 1: a space is missing after the colon`},
		"a long file":                 {minimal + strings.Repeat("# x\n", maxSearchedSize) + " raft: {}\n", `is not YAML`},
	} {
		t.Run(name, func(t *testing.T) {
			_, _, err := Parse("f.yaml", []byte(tc.file), nil)
			if err == nil || !strings.Contains(err.Error(), tc.want) {
				t.Errorf("error %v, want one with %s", err, tc.want)
			}
		})
	}
}

// TestMistakesInOtherFiles: every reader of YAML speaks the same words.
func TestMistakesInOtherFiles(t *testing.T) {
	file := filepath.Join(t.TempDir(), "f.yaml")
	errtest.Must(t, os.WriteFile(file, []byte("cluster: [a]\ntls:\n\tkey: k\n"), 0o600))
	want := file + ": line 3: begins with a tab: use spaces"
	_, client := LoadClient(file)
	_, local := LocalNode(file)
	_, into := LoadInto(file, Client{})
	_, _, agent := ParseFeeder(file, []byte("sources:\n\t- a\n"), nil)
	for name, err := range map[string]error{"client": client, "local": local, "into": into} {
		if err == nil || err.Error() != want {
			t.Errorf("%s: %v, want %s", name, err, want)
		}
	}
	if agent == nil || !strings.Contains(agent.Error(), "line 2: begins with a tab") {
		t.Errorf("agent: %v", agent)
	}
}
