package config

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/leasehold/leasehold/internal/test/errtest"
)

// TestMistakesInYAML checks that the error for a syntax mistake names the line, and says what is wrong.
func TestMistakesInYAML(t *testing.T) {
	for name, tc := range map[string]struct{ file, want string }{
		"no space after a colon":      {"name: n\ndata_dir:/d\nraft: {}\n", `from line 2`},
		"the same alone":              {"data_dir:/d\n", `line 1: a configuration is a mapping of keys`},
		"the same as the whole value": {minimal + "raft:\n  listen:\"a:1\"\n", `line 4: raft: a space is missing after the colon: write  listen: "a:1"`},
		"the same in braces":          {minimal + "raft: {listen:x}\n", `line 3: raft: a space is missing after the colon: write  listen: x`},
		"tab":                         {minimal + "raft:\n\tlisten: a\n", `line 4: this is not YAML`},
		"too far left":                {minimal + "raft:\n    listen: x\n  advertise: x\n", `line 5: this is not YAML`},
		"no closing quote":            {"name: \"n\ndata_dir: /d\nraft: {}\n", `quoted scalar from line 1`},
		"no closing bracket":          {minimal + "cluster:\n  join: [a, b\nraft: {}\n", `flow sequence from line 4`},
		"key twice":                   {minimal + "raft:\n  listen: a\n  listen: b\n", `line 5: key "listen" is there twice: the first is in line 4`},
		"second document":             {minimal + "---\nname: m\n", `single document`},
		"no text":                     {"name: n\ndata_dir: \x01\n", `control characters`},
	} {
		t.Run(name, func(t *testing.T) {
			_, _, err := Parse("f.yaml", []byte(tc.file), nil)
			if err == nil || !strings.Contains(err.Error(), tc.want) {
				t.Errorf("error %v, want one with %s", err, tc.want)
			}
		})
	}
}

// TestMistakesInOtherFiles checks that all functions that load a YAML file report a syntax mistake with the same text.
func TestMistakesInOtherFiles(t *testing.T) {
	file := filepath.Join(t.TempDir(), "f.yaml")
	errtest.Must(t, os.WriteFile(file, []byte("cluster: [a]\ntls:\n\tkey: k\n"), 0o600))
	want := file + ": line 3: this is not YAML: found character that cannot start any token"
	_, client := LoadClient(file)
	_, local := LocalNode(file)
	_, into := LoadInto(file, Client{})
	_, _, agent := ParseFeeder(file, []byte("sources:\n\t- a\n"), nil)
	for name, err := range map[string]error{"client": client, "local": local, "into": into} {
		if err == nil || err.Error() != want {
			t.Errorf("%s: %v, want %s", name, err, want)
		}
	}
	if agent == nil || !strings.Contains(agent.Error(), "line 2: this is not YAML") {
		t.Errorf("agent: %v", agent)
	}
}
