package repotest_test

import (
	"io/fs"
	"os"
	"path"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/leasehold/leasehold/internal/test/errtest"
)

var (
	fencedBlock = regexp.MustCompile("(?s)```.*?```")
	heading     = regexp.MustCompile(`(?m)^#+ (.*)$`)
	notInAnchor = regexp.MustCompile(`[^\w -]`)
)

// readFiles returns the texts of the files with these extensions, by path. It skips test data, and what a build has made.
func readFiles(t *testing.T, extensions ...string) map[string]string {
	t.Helper()
	texts := map[string]string{}
	errtest.Must(t, fs.WalkDir(os.DirFS("."), ".", func(file string, d fs.DirEntry, err error) error {
		switch {
		case err != nil:
			return err
		case d.IsDir() && slices.Contains([]string{".git", ".tools", "dist", "node_modules", "testdata"}, d.Name()):
			return fs.SkipDir
		case d.IsDir() || !slices.Contains(extensions, path.Ext(file)):
			return nil
		}
		text, err := os.ReadFile(file)
		texts[file] = string(text)
		return err
	}))
	return texts
}

// hasAnchor reports whether a page has a heading to which GitHub gives this anchor.
func hasAnchor(page, anchor string) bool {
	return slices.ContainsFunc(heading.FindAllStringSubmatch(fencedBlock.ReplaceAllString(page, ""), -1), func(m []string) bool {
		return strings.ReplaceAll(notInAnchor.ReplaceAllString(strings.ToLower(m[1]), ""), " ", "-") == anchor
	})
}

// TestLinksLeadSomewhere: each link within the repository has its file and its heading, and the table of contents has every page.
func TestLinksLeadSomewhere(t *testing.T) {
	pages := readFiles(t, ".md")
	link := regexp.MustCompile(`\]\(([^):#\s]*)(?:#([^)\s]+))?\)`)
	for file, text := range pages {
		for _, m := range link.FindAllStringSubmatch(fencedBlock.ReplaceAllString(text, ""), -1) {
			target, anchor := file, m[2]
			if m[1] != "" {
				target = path.Join(path.Dir(file), m[1])
			}
			if _, err := os.Stat(target); err != nil {
				t.Errorf("%s has a broken link: %v", file, err)
			} else if anchor != "" && !hasAnchor(pages[target], anchor) {
				t.Errorf("%s links to %s#%s, which is no heading", file, target, anchor)
			}
		}
		if name, ok := strings.CutPrefix(file, "docs/"); ok && name != "README.md" && !strings.Contains(pages["docs/README.md"], "]("+name+")") {
			t.Errorf("docs/README.md does not list %s", name)
		}
	}
}

// TestNamedPagesExist: a page that a message, a help text or a comment names is there. It has the named section, or a link with that title.
func TestNamedPagesExist(t *testing.T) {
	texts := readFiles(t, ".md", ".go", ".proto", ".tmpl", ".html", ".yaml", ".yml", ".service", ".timer")
	named := regexp.MustCompile(`(?:[Ss]ee ([A-Z][\w ]+) in )?(docs/[\w/-]+\.md)(?:#([\w-]+))?`)
	for file, text := range texts {
		if strings.HasSuffix(file, "_test.go") {
			continue
		}
		for _, m := range named.FindAllStringSubmatch(text, -1) {
			page, found := texts[m[2]]
			if !found || m[3] != "" && !hasAnchor(page, m[3]) {
				t.Errorf("%s says %q, which is not there", file, m[0])
				continue
			}
			for title := range strings.SplitSeq(m[1], " and ") {
				if !strings.Contains(page, "# "+title) && !strings.Contains(page, "["+title+"](") {
					t.Errorf("%s names the section %q, which %s does not lead to", file, title, m[2])
				}
			}
		}
	}
}
