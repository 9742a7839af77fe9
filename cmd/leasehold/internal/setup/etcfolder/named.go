package etcfolder

import (
	"bytes"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"

	"go.yaml.in/yaml/v4"
)

// named returns the paths of a configuration and of the files that it names, without symbolic links. It looks at every value, not at known keys:
// a mistake elsewhere in the file must not take a running service's keys away. A configuration that does not exist names nothing.
func named(configuration string) (map[string]bool, error) {
	files := map[string]bool{}
	add := func(path string) {
		path, err := filepath.EvalSymlinks(path)
		if err != nil {
			return // most values are not paths
		}
		if info, err := os.Stat(path); err == nil && info.Mode().IsRegular() {
			files[path] = true
		}
	}
	add(configuration)
	text, err := os.ReadFile(configuration)
	if errors.Is(err, fs.ErrNotExist) {
		return files, nil
	}
	var document yaml.Node
	if err == nil {
		err = yaml.Unmarshal(text, &document)
	}
	if err != nil {
		return files, fmt.Errorf("read which files %s names: %w", configuration, err)
	}
	var visit func(*yaml.Node)
	visit = func(n *yaml.Node) {
		for i, child := range n.Content {
			switch {
			case child.Kind != yaml.ScalarNode:
				visit(child)
			case n.Kind == yaml.MappingNode && i%2 == 0: // a key
			case filepath.IsAbs(child.Value):
				add(child.Value)
			default:
				add(filepath.Join(filepath.Dir(configuration), child.Value))
			}
		}
	}
	visit(&document)
	return files, nil
}

// public reports whether a file has certificates and no key. Their holders show them to everybody who connects.
func public(path string) bool {
	text, err := os.ReadFile(path)
	text = bytes.ReplaceAll(text, []byte{0}, nil) // UTF-16
	return err == nil && bytes.Contains(text, []byte("-----BEGIN CERTIFICATE-----")) && !bytes.Contains(text, []byte("PRIVATE KEY"))
}
