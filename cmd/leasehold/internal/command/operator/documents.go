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

// printDocumentVersions prints the versions of the policy and of the revocation list in a recovered or restored cluster. The user must repeat later
// changes of these two documents, because agents send only leases again.
func printDocumentVersions(w io.Writer, documents [fsm.DocumentKinds]fsm.Document) {
	for kind, name := range [fsm.DocumentKinds]string{fsm.DocumentPolicy: "policy", fsm.DocumentRevocations: "list of revoked certificates"} {
		if d := documents[kind]; d.Version == 0 {
			terminal.Fprintf(w, "%s: none\n", name)
		} else {
			terminal.Fprintf(w, "%s: version %d, changed by %s at %s\n", name, d.Version, d.Author, formatTime(d.Time))
		}
	}
	fmt.Fprintln(w, "later revocations and changes of the policy are missing: see `leasehold tls revoked` and `leasehold policy get`, and repeat them")
}

// resetRevocations replaces a recovered node's revocation file with the list from its Raft log. The file may hold a newer list that came from a
// lost member. With that list, the node would show certificates as revoked although the joining nodes accept them.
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
