package operator

import (
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"

	"github.com/leasehold/leasehold/cmd/leasehold/internal/terminal"
	"github.com/leasehold/leasehold/fsm"
	"github.com/leasehold/leasehold/internal/revocation"
)

// printKeptRules names the policy and the revocations that a recovered or restored cluster has. No agent sends later changes of them again.
func printKeptRules(w io.Writer, documents [fsm.DocumentKinds]fsm.Document) {
	for kind, name := range [fsm.DocumentKinds]string{fsm.DocumentPolicy: "policy", fsm.DocumentRevocations: "list of revoked certificates"} {
		if d := documents[kind]; d.Version == 0 {
			terminal.Fprintf(w, "%s: none\n", name)
		} else {
			terminal.Fprintf(w, "%s: version %d, changed by %s at %s\n", name, d.Version, d.Author, formatClock(d.Time))
		}
	}
	fmt.Fprintln(w, "later revocations and changes of the policy are missing: see `leasehold tls revoked` and `leasehold policy get`, and repeat them")
}

// resetRevocations makes a recovered node's copy of the list that of its log. The node may have fetched a newer list from a lost member.
// It would show those certificates as revoked, while the nodes that join accept them.
func resetRevocations(dataDir string, d fsm.Document) error {
	list, err := revocation.Decode(d.Data)
	if err != nil {
		return err
	}
	if err := os.Remove(filepath.Join(dataDir, revocation.File)); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	store, err := revocation.Open(dataDir, func() {})
	if err != nil {
		return err
	}
	return store.Take(revocation.Copy{Version: d.Version, ChangedMS: int64(d.Time), Entries: list})
}
