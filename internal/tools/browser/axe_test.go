package browsertest

import (
	"archive/tar"
	"compress/gzip"
	"crypto/sha256"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"testing"

	"github.com/chromedp/chromedp"

	"github.com/leasehold/leasehold/cmd/leasehold/internal/dev/clitest"
	"github.com/leasehold/leasehold/internal/test/errtest"
)

// The release of axe-core, and the SHA-256 of its axe.min.js.
const (
	axeVersion = "4.14.2"
	axeDigest  = "4f9b0b180ddb9182920e95d5ae9cf1c4d55b71b9ceacf1d1cf42b06b13de7e34"
)

// fetchAxe returns the source of axe-core, or nothing if npm cannot fetch it. npm keeps it in its cache, and runs none of it.
func fetchAxe(t *testing.T) string {
	npm := exec.CommandContext(clitest.Deadline(t, patience/3), "npm", "pack", "--silent", "--prefer-offline", "--ignore-scripts", "axe-core@"+axeVersion)
	npm.Dir = t.TempDir()
	if err := npm.Run(); err != nil {
		fmt.Printf("the check of accessibility is skipped: npm cannot fetch axe-core: %v\n", err)
		return ""
	}
	file, err := os.Open(filepath.Join(npm.Dir, "axe-core-"+axeVersion+".tgz"))
	errtest.Must(t, err)
	defer file.Close()
	plain, err := gzip.NewReader(file)
	errtest.Must(t, err)
	for archive := tar.NewReader(plain); ; {
		header, err := archive.Next()
		errtest.Must(t, err)
		if header.Name != "package/axe.min.js" {
			continue
		}
		source, err := io.ReadAll(archive)
		errtest.Must(t, err)
		if digest := fmt.Sprintf("%x", sha256.Sum256(source)); digest != axeDigest {
			t.Fatalf("axe-core %s has the digest %s, want %s", axeVersion, digest, axeDigest)
		}
		return string(source)
	}
}

// violations returns what axe-core finds on the open page, a line for each element.
func (b *browser) violations() string {
	b.t.Helper()
	if b.axe == "" {
		return ""
	}
	found, err := run(b, chromedp.Evaluate[string](`axe.run({preload: false, resultTypes: ["violations"]}).then(result =>
		result.violations.flatMap(v => v.nodes.map(n => v.id + " at " + n.target + ": " + n.failureSummary)).join("\n"))`, chromedp.EvalAwaitPromise))
	if err != nil {
		return err.Error()
	}
	return found
}
