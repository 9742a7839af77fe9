package history

import (
	"bufio"
	"cmp"
	"fmt"
	"net/netip"
	"os"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/leasehold/leasehold/cmd/leasehold/internal/archive"
	"github.com/leasehold/leasehold/cmd/leasehold/internal/terminal"
	"github.com/leasehold/leasehold/feed/text"
	"github.com/leasehold/leasehold/fsm/binding"
	"github.com/leasehold/leasehold/internal/typed"
)

// parsePair reads an address and a time, in either order, with a comma, a semicolon, a tab or a space between them.
func parsePair(line string) (netip.Prefix, time.Time, error) {
	const separators = ",; \t\""
	line = strings.Trim(line, separators)
	first, last := strings.IndexAny(line, separators), strings.LastIndexAny(line, separators)
	if first >= 0 {
		for _, pair := range [][2]string{{line[:first], line[first:]}, {line[last+1:], line[:last]}} {
			if a, err := archive.ParseAddress(pair[0]); err == nil {
				t, err := archive.ParseTime(strings.Trim(pair[1], separators))
				return a, t, err
			}
		}
	}
	return netip.Prefix{}, time.Time{}, fmt.Errorf("%.80q: want an address and a time", line)
}

// answerPairs answers each line of a file. If a line cannot be read or answered, it prints the error and continues.
func answerPairs(cmd *cobra.Command, file *archive.File, path string, p *printer) error {
	in := cmd.InOrStdin()
	if path != "-" {
		f, err := os.Open(path)
		if err != nil {
			return err
		}
		defer f.Close()
		in = f
	}
	lines, number, bad := bufio.NewScanner(text.NewReader(in)), 0, 0
	for lines.Scan() && cmd.Context().Err() == nil {
		number++
		line := typed.Trim(lines.Text())
		if heading := number == 1 && !strings.ContainsAny(line, "01235789"); heading || strings.Trim(line, ",;") == "" || line[0] == '#' { // a heading may say IPv4 or IPv6
			continue
		}
		a, t, err := parsePair(line)
		var o archive.AnswerObject
		if err == nil {
			o, err = archive.Ask(cmd.Context(), file, a.String(), t, t)
		}
		if err != nil {
			bad++
			terminal.Fprintf(cmd.ErrOrStderr(), "leasehold: %s: line %d: %v\n", path, number, err)
		} else if err := p.print(&o); err != nil {
			return err
		}
	}
	if err := cmp.Or(lines.Err(), cmd.Context().Err()); err != nil {
		return fmt.Errorf("%s: read line %d: %w", path, number+1, err)
	} else if bad > 0 {
		return fmt.Errorf("%s: no answer for %s", path, binding.FormatCount(uint64(bad), "line", "lines"))
	}
	return nil
}
