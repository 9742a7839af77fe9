package history

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"os"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/leasehold/leasehold/cmd/leasehold/internal/archive"
	"github.com/leasehold/leasehold/cmd/leasehold/internal/terminal"
	"github.com/leasehold/leasehold/feed/text"
	"github.com/leasehold/leasehold/fsm/binding"
)

// maxList is the size of the largest list, in octets. A list is read whole, because all its lines show what its columns are.
const maxList = 256 << 20

// refused is the verdict for a line that cannot be read or answered.
const refused = "refused"

// pairFlags are the flags about a list.
type pairFlags struct{ path, addressColumn, timeColumn string }

// loadList reads the file with this path, or in if the path is "-".
func loadList(path string, in io.Reader) (*list, error) {
	if path != "-" {
		f, err := os.Open(path)
		if err != nil {
			return nil, err
		}
		defer f.Close()
		in = f
	}
	all, err := text.ReadAll(in, maxList)
	if err != nil {
		return nil, fmt.Errorf("read %s: %w", path, err)
	}
	return readList(strings.ToValidUTF8(string(all), "\uFFFD")), nil
}

// answerPairs answers each line of a list. If a line cannot be read or answered, it prints the error and continues.
func answerPairs(cmd *cobra.Command, file *archive.File, f pairFlags, zone *time.Location, p *printer) error {
	l, err := loadList(f.path, cmd.InOrStdin())
	if err != nil {
		return err
	}
	pairs, err := newPairReader(l, f.addressColumn, f.timeColumn, zone)
	if err != nil {
		return fmt.Errorf("%s: %w", f.path, err)
	}
	p.useList(l)
	bad, last := 0, errors.New("")
	for i := 0; i < len(l.lines) && cmd.Context().Err() == nil; i++ {
		x := &l.lines[i]
		o := answer{Line: x.number, Columns: l.listColumns(x)}
		a, t, err := pairs.read(x)
		if err == nil {
			o.AnswerObject, err = archive.Ask(cmd.Context(), file, a.String(), t, t)
		}
		if err != nil {
			bad++
			o.Verdict, o.Holders, o.Error = refused, []archive.Holder{}, err.Error()
			both := func(kind error) bool { return errors.Is(err, kind) && errors.Is(last, kind) }
			if repeats := errors.Is(err, last) || both(archive.ErrNoZone) || both(errOtherZone); !repeats { // one flag cures all
				terminal.Fprintf(cmd.ErrOrStderr(), "leasehold: %s: line %d: %v\n", f.path, x.number, err)
			}
			last = err
		}
		if err := p.print(&o); err != nil {
			return err
		}
	}
	if bad > 0 {
		return cmp.Or(cmd.Context().Err(), fmt.Errorf("%s: no answer for %s", f.path, binding.FormatCount(uint64(bad), "line", "lines")))
	}
	return cmd.Context().Err()
}
