package relays

import (
	"cmp"
	"fmt"
	"io"
	"slices"
	"strings"
	"time"

	"github.com/leasehold/leasehold/cmd/leasehold/internal/cli"
	"github.com/leasehold/leasehold/cmd/leasehold/internal/diagnose"
	"github.com/leasehold/leasehold/cmd/leasehold/internal/terminal"
	"github.com/leasehold/leasehold/fsm/binding"
	adminv1 "github.com/leasehold/leasehold/proto/admin/v1"
)

// printUnreachableNodes names the nodes that did not answer. The queries that they received are missing from the report.
func printUnreachableNodes(w io.Writer, report *adminv1.RelayReport) {
	for _, n := range report.GetNodes() {
		if n.GetError() != "" {
			terminal.Fprintf(w, "leasehold: %s does not answer, so what it was asked is missing: %s\n", n.GetName(), n.GetError())
		}
	}
}

// PrintAll prints the table of relays, and then the counts of leases.
func PrintAll(w io.Writer, report *adminv1.RelayReport, relays []*adminv1.Relay) error {
	var rows [][]string
	for _, r := range relays {
		when, asked, got, subscription := "-", "-", "-", "-"
		if queries := diagnose.OwnQueries(r.GetQueries()); len(queries) > 0 {
			when, asked, got = formatAge(report, queries[0].GetLastMs())+" ago", diagnose.Asked(queries[0]), diagnose.Got(queries[0])
		}
		if a := r.GetAnswers(); len(a) > 1 || len(a) == 1 && a[0].GetSent() > a[0].GetQuery().GetLeases() {
			got = diagnose.Results(r)
		}
		for _, q := range r.GetQueries() {
			if q.GetEnd() == adminv1.RelayQuery_RUNNING {
				subscription = fmt.Sprintf("%s, delay %s", q.GetNode(), diagnose.Span(time.Duration(q.GetDelayMs())*time.Millisecond))
			}
		}
		rows = append(rows, []string{r.GetName(), formatAddresses(r), diagnose.RelayLeases(r), when, asked, got, subscription, describeTrouble(r)})
	}
	if len(rows) == 0 {
		fmt.Fprintln(w, "The policy names no relay, and none has asked. To add one: leasehold relays add NAME ADDRESS")
	} else if err := cli.PrintTable(w, []string{"RELAY", "ADDRESS", "LEASES", "ASKED", "QUERY", "RESULT", "SUBSCRIPTION", "TROUBLE"}, rows); err != nil {
		return err
	}
	if err := printCounts(w, report.GetCounts()); err != nil {
		return err
	}
	_, err := fmt.Fprintf(w, "The nodes remember all queries of the last %s. For the cause of a relay's trouble: leasehold relays NAME\n", formatAge(report, report.GetSinceMs()))
	return err
}

func formatAddresses(r *adminv1.Relay) string {
	all := r.GetAddresses()
	if len(all) > 2 {
		return fmt.Sprintf("%s and %d more", all[0], len(all)-1)
	}
	return strings.Join(all, ",")
}

// describeTrouble returns a few words about what is wrong with a relay.
func describeTrouble(r *adminv1.Relay) string {
	var all []string
	switch {
	case r.GetStranger():
		return "not in the policy"
	case len(r.GetQueries()) == 0:
		all = append(all, "unknown: no query since the nodes started")
	}
	for _, p := range r.GetProblems() {
		switch kind := p.GetKind(); {
		case kind == adminv1.RelayProblem_EMPTY && p.GetQuery().GetType() == diagnose.ByRelayID:
			all = append(all, "no lease has this relay-id")
		case kind == adminv1.RelayProblem_EMPTY:
			all = append(all, "unknown link")
		case kind != adminv1.RelayProblem_RELAY_DATA_UNASKED: // most relays need no relay data
			all = append(all, diagnose.RuleOf(kind))
		}
	}
	if n := r.GetWithoutRelayData(); n > 0 {
		all = append(all, fmt.Sprintf("%d without relay data", n))
	}
	return strings.Join(all, "; ")
}

func printCounts(w io.Writer, c *adminv1.LeaseCounts) error {
	fmt.Fprintln(w)
	if c == nil {
		fmt.Fprintln(w, "The node has not counted the leases yet.")
		return nil
	}
	if err := cmp.Or(printRelayIDs(w, c, "RELAY-ID IN LEASES"), printRelayIDs(w, c.GetIpv4(), "RELAY-ID IN IPV4 LEASES")); err != nil {
		return err
	}
	if four := c.GetIpv4(); four != nil {
		if fmt.Fprintf(w, "%s.\n", diagnose.WithoutOption82(four)); c.GetLeases() == 0 {
			return nil
		}
		fmt.Fprint(w, "IPv6: ")
	}
	if c.GetLeases() == 0 {
		fmt.Fprintln(w, "The cluster has no leases.")
		return nil
	}
	if c.GetWithoutRelayId() > 0 {
		fmt.Fprintf(w, "%d of %d leases came through a relay that sends no relay-id.\n", c.GetWithoutRelayId(), c.GetLeases())
	}
	_, err := fmt.Fprintf(w, "%s.\n", diagnose.WithoutRelayData(c))
	return err
}

func printRelayIDs(w io.Writer, c *adminv1.LeaseCounts, title string) error {
	var rows [][]string
	for _, id := range c.GetRelayIds() {
		rows = append(rows, []string{binding.FormatDUID(id.GetRelayId()), fmt.Sprint(id.GetLeases()), cmp.Or(id.GetRelay(), "-")})
	}
	if len(rows) == 0 {
		return nil
	}
	err := cli.PrintTable(w, []string{title, "LEASES", "RELAY"}, rows)
	if more := int(c.GetRelayIdCount()) - len(rows); more > 0 {
		fmt.Fprintf(w, "and %d more\n", more)
	}
	fmt.Fprintln(w)
	return err
}

func printRelay(w io.Writer, report *adminv1.RelayReport, r *adminv1.Relay, rehearsal diagnose.Step, steps []diagnose.Step) error {
	terminal.Fprintf(w, "%s.\n", rehearsal.Title)
	for line := range strings.Lines(rehearsal.Evidence) {
		terminal.Fprintf(w, "  %s\n", strings.TrimSpace(line))
	}
	fmt.Fprintln(w)
	cause := slices.IndexFunc(steps, func(s diagnose.Step) bool { return s.State == diagnose.Failed })
	if cause >= 0 {
		terminal.Fprintf(w, "%s: step %d fails [%s]\n", r.GetName(), cause+1, cmp.Or(steps[cause].Finding, steps[cause].ID))
	} else if steps[len(steps)-1].State != diagnose.Passed {
		terminal.Fprintf(w, "%s: unknown. Nothing shows that it has its leases now.\n", r.GetName())
		cause = slices.IndexFunc(steps, func(s diagnose.Step) bool { return s.Cure != "" })
	} else {
		unknown := "whether the relay made routes from it"
		if diagnose.AsksOnlyIPv4(r) {
			unknown = "what the relay did with it"
		}
		terminal.Fprintf(w, "%s: no step fails. The nodes know what they sent, not %s.\n", r.GetName(), unknown)
		fmt.Fprintf(w, "They see neither a query that a firewall on port %s stops, nor a DHCP server without an agent.\n", diagnose.Port(r))
	}
	terminal.Fprintf(w, "address %s, relay-id %s\n\n", strings.Join(r.GetAddresses(), ", "), cmp.Or(binding.FormatDUID(r.GetRelayId()), "not known"))
	for i, s := range steps {
		head := fmt.Sprintf("%d  %-7s  %s", i+1, s.State, s.Title)
		if s.State == diagnose.Failed {
			head = fmt.Sprintf("%d  FAILED   %s", i+1, s.Title)
		}
		for line := range strings.SplitSeq(s.Evidence, "\n") {
			terminal.Fprintf(w, "%-36s %s\n", head, line)
			head = ""
		}
	}
	if cause >= 0 {
		terminal.Fprintf(w, "\n%s\n", steps[cause].Cure)
		for _, command := range steps[cause].Commands {
			terminal.Fprintf(w, "  %s\n", command)
		}
	}
	var queries, links [][]string
	for _, q := range r.GetQueries() {
		took := (time.Duration(q.GetTookUs()) * time.Microsecond).Round(time.Millisecond)
		queries = append(queries, []string{formatAge(report, q.GetLastMs()) + " ago", diagnose.Asked(q), q.GetFrom(), q.GetNode(), diagnose.Got(q), took.String(), q.GetReason()})
	}
	for _, l := range r.GetLinks() {
		links = append(links, []string{l.GetPrefix(), strings.Join(l.GetLabels(), ","), fmt.Sprint(l.GetLeases()), fmt.Sprint(l.GetWithoutRelayData()), fmt.Sprintf("%d %%", int(100*l.GetPoolUsed()))})
	}
	if err := printSection(w, []string{"WHEN", "QUERY", "FROM", "NODE", "RESULT", "TOOK", "REASON"}, queries); err != nil {
		return err
	}
	return printSection(w, []string{"LINK", "NAME", "LEASES", "WITHOUT RELAY DATA", "POOL USED"}, links)
}

// printSection prints a table after an empty line, unless it has no rows.
func printSection(w io.Writer, header []string, rows [][]string) error {
	if len(rows) == 0 {
		return nil
	}
	fmt.Fprintln(w)
	return cli.PrintTable(w, header, rows)
}
