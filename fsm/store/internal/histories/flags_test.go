package histories

import (
	"cmp"
	"flag"
	"fmt"
	"io"
	"slices"
	"strconv"
	"strings"
	"testing"
)

// On the command line, these flags must come after -args, because go test has its own flags -n and -list.
var (
	firstFlag = flag.Uint64("first", 0, "the first seed (default: the test's own)")
	countFlag = flag.Uint64("n", 0, "how many seeds to play of each group and mix (default: the test's own)")
	groupFlag = flag.String("group", "", "play only this group: basic, declines, database or sources")
	mixFlag   = flag.String("mix", "", "play only the mixes with these digits")
	listFlag  = flag.String("list", "", "list the histories in which only the newer level has this fault")
	showFlag  = flag.Bool("show", false, "play only the first seed, and print its history")
)

// seeds returns "count" consecutive seeds, beginning with the seed "first". The flags -first and -n override these parameters, and -show selects only the
// first seed.
func seeds(first, count uint64) []uint64 {
	flag.Visit(func(f *flag.Flag) {
		if f.Name == "first" { // check whether the flag was given, because its default 0 is also a valid seed
			first = *firstFlag
		}
	})
	if *showFlag {
		return []uint64{first}
	}
	all := make([]uint64, cmp.Or(*countFlag, count))
	for i := range all {
		all[i] = first + uint64(i)
	}
	return all
}

func chosenGroups(t *testing.T) []group {
	chosen := slices.DeleteFunc(groups(), func(g group) bool { return *groupFlag != "" && *groupFlag != g.name })
	if len(chosen) == 0 {
		t.Fatalf("-group %s: there is no such group", *groupFlag)
	}
	return chosen
}

func chosenMixes(t *testing.T) []mix {
	chosen := slices.DeleteFunc(mixes(), func(m mix) bool { return *mixFlag != "" && !strings.Contains(*mixFlag, strconv.Itoa(m.number)) })
	if len(chosen) == 0 {
		t.Fatalf("-mix %s: there is no such mix", *mixFlag)
	}
	return chosen
}

// listedFault returns the fault that the flag -list names, or "" if the flag was not given.
func listedFault(t *testing.T) fault {
	f := fault(*listFlag)
	if f != "" && !slices.Contains(allFaults(), f) {
		t.Fatalf("-list %s: the faults are %v", f, allFaults())
	}
	return f
}

// flagsOf returns the flags that select one history.
func flagsOf(g group, m mix, seed uint64) string {
	return fmt.Sprintf("-group %s -mix %d -first %d", g.name, m.number, seed)
}

// transcriptFor prints the title, and returns the writer for the transcript of a history. Without the flag -show, it prints nothing and returns nil.
func transcriptFor(t *testing.T, title ...any) io.Writer {
	if !*showFlag {
		return nil
	}
	fmt.Fprintln(t.Output(), title...)
	return t.Output()
}
