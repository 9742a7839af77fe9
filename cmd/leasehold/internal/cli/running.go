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

// FindNodeSets returns the --set flags with which this machine's node was started. The result is nil if the node does not run.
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

// isTrusted reports whether the command line of a process may be trusted. The process must run this program, in this network namespace. It must
// also belong to root, to this user, or to the user or group of the configuration file. Otherwise other users could choose where root's commands
// connect.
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

// readArguments reads the command line of a process from /proc. It returns a path to the process's configuration file, and the values of its
// --set flags. The path is empty if the process does not run the given leasehold command.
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
