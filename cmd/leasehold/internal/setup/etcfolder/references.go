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

// referencedFiles returns the paths of a configuration file and of the files that it names, with symbolic links resolved. It tries every YAML value
// as a path, instead of parsing known settings. So a mistake elsewhere in the file cannot make a running service lose access to its key files. The
// result is empty if the configuration does not exist.
func referencedFiles(configuration string) (map[string]bool, error) {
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

// isPublicCertificate reports whether a file has certificates and no key. Such a file is no secret, because TLS sends certificates to every peer.
func isPublicCertificate(path string) bool {
	text, err := os.ReadFile(path)
	text = bytes.ReplaceAll(text, []byte{0}, nil) // so that a file in UTF-16 is recognized too
	return err == nil && bytes.Contains(text, []byte("-----BEGIN CERTIFICATE-----")) && !bytes.Contains(text, []byte("PRIVATE KEY"))
}
