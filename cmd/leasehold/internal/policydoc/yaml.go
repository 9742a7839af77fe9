package policydoc

import (
	"fmt"

	"go.yaml.in/yaml/v4"

	"github.com/leasehold/leasehold/cmd/leasehold/internal/config"
)

// ToYAML writes a policy as people keep it in git: without keys that are not set, and with each relay on one line.
func ToYAML(p config.Policy) ([]byte, error) {
	var doc yaml.Node
	if err := yaml.Load([]byte(Compact(p)), &doc); err != nil { // JSON is YAML
		return nil, fmt.Errorf("write the policy as YAML: %w", err)
	}
	root := doc.Content[0]
	for i := 0; i < len(root.Content); i += 2 {
		depth := 0
		switch root.Content[i].Value {
		case "relays":
			depth = 1
		case "requestors":
			depth = 2
		}
		restyle(root.Content[i], 0)
		restyle(root.Content[i+1], depth)
	}
	root.Style = 0
	out, err := yaml.Dump(root, yaml.WithIndent(2), yaml.WithCompactSeqIndent(false), yaml.WithLineWidth(-1))
	if err != nil {
		return nil, fmt.Errorf("write the policy as YAML: %w", err)
	}
	return out, nil
}

// restyle sets the YAML style of n. In the outermost levels of n, each entry gets its own line; the argument levels says how many. Strings get
// quotes only where they need them.
func restyle(n *yaml.Node, levels int) {
	if n.Kind == yaml.ScalarNode || levels > 0 {
		n.Style = 0
	}
	for _, part := range n.Content {
		restyle(part, levels-1)
	}
}
