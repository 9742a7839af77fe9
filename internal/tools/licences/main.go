// Command licences lists every module in a compiled Go program, with its licence. The licences must be distributed with the
// program.
//
//	licences PROGRAM >FILE
//
// Run the command in this project's folder. The command fails if a module has no licence, or an unknown one.
package main

import (
	"debug/buildinfo"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
)

func main() {
	if len(os.Args) != 2 {
		fmt.Fprintln(os.Stderr, "usage: licences PROGRAM")
		os.Exit(2)
	}
	if err := list(os.Stdout, os.Args[1]); err != nil {
		fmt.Fprintln(os.Stderr, "licences:", err)
		os.Exit(1)
	}
}

// part is something with a licence of its own: a module, or Go itself.
type part struct {
	name string // with its version
	dir  string
}

// list writes the licences of a program: first a line for each part, then each text once.
func list(w io.Writer, program string) error {
	parts, err := partsOf(program)
	if err != nil {
		return err
	}
	var names []string // of texts, in the order in which they are needed
	users := map[string][]string{}
	for _, p := range parts {
		text, err := textOf(p.dir)
		if err != nil {
			return fmt.Errorf("%s: %w", p.name, err)
		}
		kind := kindOf(text)
		if kind == "" {
			return fmt.Errorf("%s has a licence that is not known here: read it, and add it to kinds", p.name)
		}
		if _, err := fmt.Fprintf(w, "%-14s %s\n", kind, p.name); err != nil {
			return err
		}
		if users[text] == nil {
			names = append(names, text)
		}
		users[text] = append(users[text], p.name)
	}
	for _, text := range names {
		if _, err := fmt.Fprintf(w, "\n%s\n%s\n\n%s\n", strings.Repeat("=", 80), strings.Join(users[text], "\n"), text); err != nil {
			return err
		}
	}
	return nil
}

// partsOf are the project itself, Go, and the modules in a program.
func partsOf(program string) ([]part, error) {
	info, err := buildinfo.ReadFile(program)
	if err != nil {
		return nil, fmt.Errorf("read what is in %q: %w", program, err)
	}
	root, err := exec.Command("go", "env", "GOROOT").Output()
	if err != nil {
		return nil, fmt.Errorf("look for Go: %w", err)
	}
	parts := []part{{name: info.Main.Path, dir: "."}, {name: "Go's standard library, " + info.GoVersion, dir: strings.TrimSpace(string(root))}}
	args := []string{"mod", "download", "-json"}
	for _, m := range info.Deps {
		if m.Replace != nil {
			m = m.Replace
		}
		args = append(args, m.Path+"@"+m.Version)
	}
	out, err := exec.Command("go", args...).Output()
	if err != nil {
		return nil, fmt.Errorf("look for modules: %w", err)
	}
	for d := json.NewDecoder(strings.NewReader(string(out))); ; {
		var m struct{ Path, Version, Dir string }
		if err := d.Decode(&m); errors.Is(err, io.EOF) {
			return parts, nil
		} else if err != nil {
			return nil, fmt.Errorf("look for modules: %w", err)
		}
		parts = append(parts, part{name: m.Path + " " + m.Version, dir: m.Dir})
	}
}

// legal are the names of files with licences, and with notices that belong to them.
var legal = regexp.MustCompile(`(?i)^(licen[cs]e|copying|notice|patents)([.-].*)?$`)

// textOf is what a module's licence files say.
func textOf(dir string) (string, error) {
	entries, err := os.ReadDir(dir)
	if err != nil {
		return "", fmt.Errorf("look for its licence: %w", err)
	}
	var texts []string
	for _, e := range entries {
		if e.IsDir() || !legal.MatchString(e.Name()) {
			continue
		}
		b, err := os.ReadFile(filepath.Join(dir, e.Name()))
		if err != nil {
			return "", fmt.Errorf("read its licence: %w", err)
		}
		texts = append(texts, strings.TrimSpace(strings.ReplaceAll(string(b), "\r\n", "\n")))
	}
	if texts == nil {
		return "", errors.New("it has no licence")
	}
	return strings.Join(texts, "\n\n"), nil
}

// kinds are the licences that are known, by words that only they have, each by its SPDX identifier.
var kinds = []struct{ name, words string }{
	{"Apache-2.0", "Apache License Version 2.0"},
	{"MPL-2.0", "Mozilla Public License, version 2.0"},
	{"MPL-2.0", "Mozilla Public License Version 2.0"},
	{"BSD-3-Clause", "endorse or promote products derived from this software"},
	{"BSD-2-Clause", "Redistributions in binary form must reproduce the above copyright notice"},
	{"MIT", "Permission is hereby granted, free of charge, to any person obtaining a copy"},
	{"ISC", "Permission to use, copy, modify, and/or distribute this software for any purpose with or without fee is hereby granted"},
}

// kindOf names the licences in a text; empty: none that is known.
func kindOf(text string) string {
	text = strings.ToLower(strings.Join(strings.Fields(strings.ReplaceAll(text, "\n>", "\n")), " ")) // some quote it
	var found []string
	for _, k := range kinds {
		if strings.Contains(text, strings.ToLower(k.words)) && !slices.Contains(found, k.name) && !(k.name == "BSD-2-Clause" && slices.Contains(found, "BSD-3-Clause")) {
			found = append(found, k.name)
		}
	}
	return strings.Join(found, " and ")
}
