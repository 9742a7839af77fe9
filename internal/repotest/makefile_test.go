package repotest_test

import (
	"fmt"
	"io/fs"
	"os"
	"path"
	"regexp"
	"slices"
	"strings"
	"testing"
	"testing/fstest"

	"github.com/leasehold/leasehold/internal/test/errtest"
)

var (
	makeVariable = regexp.MustCompile(`(?m)^(\w+) *[:?]?= *([^#\n]*)`)
	makeIf       = regexp.MustCompile(`\$\(if \$\(\w+\),([^(),]*)\)`)
	runFlag      = regexp.MustCompile(`\s-run[ =]+(\S+)`)
	folderFlag   = regexp.MustCompile(`\s-C (\S+)`)
	runPattern   = regexp.MustCompile(`^(\^?)\(?([\w.*|]+)\)?(\$?)$`)
	testFunction = regexp.MustCompile(`(?m)^func ((?:Test|Fuzz|Example)\w*)\(`)
)

// makeCommands returns the commands of a Makefile, with the values of its variables, and with each $(if ...) taken as true.
func makeCommands(makefile string) (commands []string) {
	makefile = makeIf.ReplaceAllString(strings.ReplaceAll(makefile, "\\\n", " "), "$1")
	values := []string{"$$", "$"}
	for _, m := range makeVariable.FindAllStringSubmatch(makefile, -1) {
		if !strings.Contains(m[2], "$") {
			values = append(values, "$("+m[1]+")", m[2])
		}
	}
	for line := range strings.Lines(strings.NewReplacer(values...).Replace(makefile)) {
		if !strings.HasPrefix(line, "#") {
			commands = append(commands, strings.Split(strings.ReplaceAll(line, "&&", ";"), ";")...)
		}
	}
	return commands
}

// packagesOf returns the packages that a command of go test names, as paths from the root.
func packagesOf(command string) (packages []string) {
	folder := "."
	if m := folderFlag.FindStringSubmatch(command); m != nil {
		folder = m[1]
	}
	for word := range strings.FieldsSeq(command) {
		if strings.HasPrefix(word, "./") {
			packages = append(packages, path.Join(folder, word))
		}
	}
	if packages == nil {
		return []string{folder}
	}
	return packages
}

// testsIn returns the names of the tests in packages, whose paths may end in "...".
func testsIn(t *testing.T, tree fs.FS, packages []string) (names []string) {
	t.Helper()
	for _, p := range packages {
		root, deep := strings.CutSuffix(p, "...")
		root = path.Clean(root)
		errtest.Must(t, fs.WalkDir(tree, root, func(file string, _ fs.DirEntry, err error) error {
			if err != nil || !strings.HasSuffix(file, "_test.go") || !deep && path.Dir(file) != root {
				return err
			}
			text, err := fs.ReadFile(tree, file)
			for _, m := range testFunction.FindAllSubmatch(text, -1) {
				names = append(names, string(m[1]))
			}
			return err
		}))
	}
	return names
}

// checkRunPatterns complains about each name in a -run pattern that matches no test in the packages of its command.
func checkRunPatterns(t *testing.T, tree fs.FS, makefile string) (checked int, complaints []string) {
	t.Helper()
	for _, command := range makeCommands(makefile) {
		flag := runFlag.FindStringSubmatch(command)
		if flag == nil {
			continue
		}
		pattern, _, _ := strings.Cut(strings.Trim(flag[1], `'"`), "/") // without subtests
		if pattern == "^$" {                                           // no test, on purpose
			continue
		}
		m := runPattern.FindStringSubmatch(pattern)
		if m == nil {
			complaints = append(complaints, fmt.Sprintf("cannot check -run %s: write it as ^(TestA|TestB.*)$", pattern))
			continue
		}
		packages := packagesOf(command)
		tests := testsIn(t, tree, packages)
		for name := range strings.SplitSeq(m[2], "|") {
			checked++
			if !slices.ContainsFunc(tests, regexp.MustCompile(m[1]+name+m[3]).MatchString) {
				complaints = append(complaints, fmt.Sprintf("%s is not in %v", name, packages))
			}
		}
	}
	return checked, complaints
}

// TestMakefileNamesTestsThatExist: go test passes if -run matches nothing, so a moved or renamed test would silently no longer run.
func TestMakefileNamesTestsThatExist(t *testing.T) {
	makefile, err := os.ReadFile("Makefile")
	errtest.Must(t, err)
	checked, complaints := checkRunPatterns(t, os.DirFS("."), string(makefile))
	for _, c := range complaints {
		t.Errorf("Makefile: %s", c)
	}
	if checked < 20 {
		t.Errorf("found only %d names of tests: the search is broken", checked)
	}
}

func TestMakefileRuleCanFail(t *testing.T) {
	tree := fstest.MapFS{
		"a/a_test.go":   {Data: []byte("func TestOne(t *testing.T) {}\n// func TestGone(t *testing.T) {}\n")},
		"a/b/b_test.go": {Data: []byte("func TestTwo(t *testing.T) {}\n")},
	}
	for arguments, want := range map[string]int{
		"-run '^TestOne$$' ./a":                          0,
		"-run '^TestGone$$' ./a":                         1,
		"-run '^TestOn$$' ./a":                           1,
		"-run=TestGone ./a":                              1,
		"-run '^(TestO.*|TestG.*)$$' ./a":                1,
		"-run '^(TestOne|TestTwo)$$' ./a":                1,
		"-run '^(TestOne|TestTwo)$$' ./a/...":            0,
		"-run '^(TestOne|TestTwo)$$' ./a \\\n./a/b":      0,
		"-run '^TestTwo$$' ./a; go test ./a/b":           1,
		"-C $(B) -run '^(TestTwo$(if $(X),|TestOne))$$'": 1,
		"-run '^Test(One|Gone)$$' ./a":                   1,
		"-run '^$$' ./a":                                 0,
	} {
		if _, got := checkRunPatterns(t, tree, "B := a/b\nx:\n\tgo test "+arguments+"\n"); len(got) != want {
			t.Errorf("%s: complaints %q, want %d", arguments, got, want)
		}
	}
}
