package cli

import (
	"cmp"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"

	"github.com/spf13/pflag"
)

// FindNodeSets returns the --set of this machine's node, if it runs.
func FindNodeSets() []string { return FindSets("server", NodeFile()) }

// FindSets returns the --set flags of the process that runs a command (server, feed or routes) with a configuration file. These flags are
// part of its configuration: in a container the file alone is incomplete. They are read from /proc, because they can change every path and
// address at which the process could publish them. The result is nil if this user sees no such process, or several.
func FindSets(command, file string) []string {
	info, err := os.Stat(file)
	if err != nil {
		return nil
	}
	var found [][]string
	processes, _ := filepath.Glob("/proc/[0-9]*") // the pattern is valid
	for _, process := range processes {
		if !isTrusted(process, info) {
			continue
		}
		its, sets := readArguments(process, command)
		if other, err := os.Stat(its); err == nil && os.SameFile(info, other) {
			found = append(found, sets)
		}
	}
	if len(found) != 1 {
		return nil
	}
	return found[0]
}

// isTrusted reports whether a process is this program in this network, and belongs to root, to this user, or to the user or group of the
// file. Other users must not choose where root's commands connect.
func isTrusted(process string, file os.FileInfo) bool {
	for _, link := range []string{"/exe", "/ns/net"} {
		ours, _ := os.Readlink("/proc/self" + link) // after an error it is empty, and matches nothing
		its, err := os.Readlink(process + link)
		if err != nil || filepath.Base(strings.TrimSuffix(its, " (deleted)")) != filepath.Base(ours) { // an upgrade deletes the program
			return false
		}
	}
	info, err := os.Stat(process)
	if err != nil {
		return false
	}
	p, f := info.Sys().(*syscall.Stat_t), file.Sys().(*syscall.Stat_t)
	return slices.Contains([]uint32{0, uint32(os.Geteuid()), f.Uid}, p.Uid) || p.Gid == f.Gid
}

// readArguments returns a path to the configuration file of a process, and its --set. The path is empty if it runs another command.
func readArguments(process, command string) (file string, sets []string) {
	args := readStrings(process + "/cmdline")
	flags := pflag.NewFlagSet(command, pflag.ContinueOnError)
	flags.SetOutput(io.Discard)
	flags.ParseErrorsAllowlist.UnknownFlags = true
	AddNodeFile(flags, &file, &sets)
	if flags.Parse(args[1:]) != nil || !slices.Equal(flags.Args(), []string{command}) {
		return "", nil
	}
	if !flags.Changed("config") {
		file = defaultNodeFile
		for _, variable := range readStrings(process + "/environ") {
			if value, ok := strings.CutPrefix(variable, NodeFileVariable+"="); ok {
				file = cmp.Or(value, file)
			}
		}
		if command != "server" {
			file = filepath.Join(filepath.Dir(file), command+".yaml")
		}
	}
	if filepath.IsAbs(file) {
		return process + "/root" + file, sets
	}
	return process + "/cwd/" + file, sets
}

// readStrings reads a file of /proc with NUL-separated strings. The result has at least one element.
func readStrings(file string) []string {
	text, _ := os.ReadFile(file) // the process may have ended
	return strings.Split(strings.TrimSuffix(string(text), "\x00"), "\x00")
}
