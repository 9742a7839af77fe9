package diagnose

import (
	"fmt"
	"io"
	"strings"

	"github.com/leasehold/leasehold/cmd/leasehold/internal/terminal"
)

// Object is a finding as commands print it with --json.
type Object struct {
	ID       string   `json:"id"`
	Severity string   `json:"severity"`
	About    string   `json:"about"`
	Subject  string   `json:"subject"`
	Title    string   `json:"title"`
	Effect   string   `json:"effect"`
	Evidence string   `json:"evidence"`
	Cure     string   `json:"cure"`
	Commands []string `json:"commands,omitempty"`
	SinceMS  int64    `json:"since_ms,omitempty"`
	Silenced string   `json:"silenced,omitempty"`

	Customers uint64 `json:"customers"` // how many may be affected at most
	Size      string `json:"size,omitempty"`
}

// Objects returns findings for --json.
func Objects(findings []*Finding) []Object {
	out := make([]Object, len(findings))
	for i, f := range findings {
		out[i] = Object{f.GetId(), f.GetSeverity(), f.GetAbout(), f.GetSubject(), f.GetTitle(), f.GetEffect(), f.GetEvidence(), f.GetCure(), f.GetCommands(), f.GetSinceMs(), f.GetSilenced(),
			f.GetCustomers(), f.GetSize()}
	}
	return out
}

// maxPrinted is how many findings of one rule are printed for people.
const maxPrinted = 5

// Print writes findings for people, each after an empty line.
func Print(w io.Writer, findings []*Finding) {
	total, printed := map[string]int{}, map[string]int{}
	for _, f := range findings {
		total[f.GetId()]++
	}
	for _, f := range findings {
		if printed[f.GetId()]++; printed[f.GetId()] > maxPrinted {
			continue
		}
		terminal.Fprintf(w, "\n%s: %s [%s]\n", strings.ToUpper(f.GetSeverity()), f.GetTitle(), f.GetId())
		for _, part := range [][2]string{{"seen", f.GetEvidence()}, {"effect", strings.TrimSpace(f.GetSize() + " " + f.GetEffect())}, {"do", f.GetCure()}, {"silent", f.GetSilenced()}} {
			for line := range strings.Lines(part[1]) {
				terminal.Fprintf(w, "  %-7s %s\n", part[0], strings.TrimSuffix(line, "\n"))
				part[0] = ""
			}
		}
		for _, command := range f.GetCommands() {
			terminal.Fprintf(w, "            %s\n", command)
		}
		if more := total[f.GetId()] - maxPrinted; more > 0 && printed[f.GetId()] == maxPrinted {
			fmt.Fprintf(w, "\n%d more like it: `leasehold doctor --json` lists all\n", more)
		}
	}
}
