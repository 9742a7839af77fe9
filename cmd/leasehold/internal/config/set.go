package config

import (
	"fmt"
	"strings"

	"go.yaml.in/yaml/v4"
)

// applySet applies one "dotted.key=value" to the YAML document. The value is parsed as YAML.
func applySet(root *yaml.Node, s string) *Problem {
	key, text, ok := strings.Cut(s, "=")
	if !ok || key == "" {
		return &Problem{Text: fmt.Sprintf("--set %q: want key=value", s)}
	}
	var doc yaml.Node
	err := yaml.Load([]byte(text), &doc)
	if err != nil && strings.HasPrefix(text, "[") && unquotedAddress.MatchString(text) { // such as [::1]:547: the shell has removed its quotes
		doc, err = yaml.Node{Content: []*yaml.Node{{Kind: yaml.ScalarNode, Tag: "!!str", Value: text}}}, nil
	}
	if err != nil || len(doc.Content) != 1 {
		return &Problem{Key: key, Text: fmt.Sprintf("--set: %q is not a YAML value", text)}
	}
	value := doc.Content[0]
	dropPositions(value)
	at := root
	parts := strings.Split(key, ".")
	for i, part := range parts {
		next := findChild(at, part)
		last := i == len(parts)-1
		switch {
		case last && next != nil:
			*next = *value
		case last:
			appendChild(at, part, value)
		case next == nil:
			next = &yaml.Node{Kind: yaml.MappingNode, Tag: "!!map"}
			appendChild(at, part, next)
		case next.Kind != yaml.MappingNode:
			return &Problem{Line: next.Line, Key: key, Text: fmt.Sprintf("--set: %s is not a mapping", part)}
		}
		at = next
	}
	return nil
}

// dropPositions clears the line and column numbers of a value from --set, because they do not refer to the configuration file.
func dropPositions(n *yaml.Node) {
	n.Line, n.Column = 0, 0
	for _, c := range n.Content {
		dropPositions(c)
	}
}

func findChild(m *yaml.Node, key string) *yaml.Node {
	for i := 0; i+1 < len(m.Content); i += 2 {
		if m.Content[i].Value == key {
			return m.Content[i+1]
		}
	}
	return nil
}

func appendChild(m *yaml.Node, key string, value *yaml.Node) {
	m.Content = append(m.Content, &yaml.Node{Kind: yaml.ScalarNode, Tag: "!!str", Value: key}, value)
}

// Overlay overrides keys in the YAML text of a configuration file, and returns the new text. Each element of the argument sets has the form
// "key=value". Comments are kept. Overlay does not validate the result; use Parse for that.
func Overlay(data []byte, sets []string) ([]byte, error) {
	root, problems := parseDocument(data)
	for _, s := range sets {
		if len(problems) > 0 {
			break
		}
		if p := applySet(root, s); p != nil {
			problems = append(problems, *p)
		}
	}
	if len(problems) > 0 {
		return nil, &Error{File: "configuration", Problems: problems}
	}
	out, err := yaml.Dump(root)
	if err != nil {
		return nil, fmt.Errorf("write configuration: %w", err)
	}
	return out, nil
}
