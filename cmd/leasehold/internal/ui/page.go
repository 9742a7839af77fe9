package ui

import (
	"cmp"
	"fmt"
	"net/http"
	"net/netip"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/leasehold/leasehold/cmd/leasehold/internal/archive"
	"github.com/leasehold/leasehold/cmd/leasehold/internal/cli"
	"github.com/leasehold/leasehold/cmd/leasehold/internal/clientinfo"
	"github.com/leasehold/leasehold/cmd/leasehold/internal/diagnose"
	"github.com/leasehold/leasehold/cmd/leasehold/internal/terminal"
	adminv1 "github.com/leasehold/leasehold/proto/admin/v1"
)

// The health states that a page can show. Each state has its own colour, shape and word.
const (
	good     = "ok"
	unknown  = "unknown"
	note     = diagnose.Note
	warning  = diagnose.Warning
	critical = diagnose.Critical
)

func stateWord(state string) string {
	return cmp.Or(map[string]string{good: "good", unknown: "not known"}[state], state)
}

// page is the content of one page. ?format=json returns it as JSON. Untrusted text must pass through terminal.Text before it is stored
// here.
type page struct {
	Verdict   verdict      `json:"verdict"`
	Time      time.Time    `json:"time"`
	Notes     []string     `json:"notes,omitempty"` // lines below the verdict
	Rehearsal *step        `json:"rehearsal,omitempty"`
	Steps     []step       `json:"steps,omitempty"`
	Findings  []finding    `json:"findings,omitempty"`
	Cards     []card       `json:"cards,omitempty"`
	Charts    []chart      `json:"charts,omitempty"`
	Tables    []*table     `json:"tables,omitempty"`
	Paths     []clientPath `json:"paths,omitempty"`       // for each client of a customer, the path through its relays to its DHCP server
	Path      []card       `json:"path,omitempty"`        // the cards of Paths[0]; used only in JSON
	Split     []*table     `json:"more_tables,omitempty"` // a wide table and a narrow table, shown side by side

	Clients []clientinfo.Client   `json:"clients,omitempty"` // as `leasehold find --json` prints them
	History *archive.AnswerObject `json:"history,omitempty"` // as `leasehold history --at TIME --json` prints it

	Actions []cell `json:"-"`
	Ticket  string `json:"-"` // text to copy
	Frame   frame  `json:"-"`
	Still   bool   `json:"-"` // the browser does not reload the page, because each search is written to the audit log
	status  int    // the HTTP status; 0 means 200
	export  *table // the table that format=csv returns; nil if the page has no CSV export
}

// verdict is the summary at the top of a page.
type verdict struct {
	State    string `json:"state"`
	Headline string `json:"headline"`
	Lead     string `json:"lead"`
}

func newVerdict(state, headline, lead string) verdict {
	return verdict{state, terminal.Text(headline), terminal.Text(lead)}
}

// card is a box with a short list on a page. It lists sources, nodes or relays, or the details of one hop between a client and its DHCP server.
type card struct {
	Title  cell     `json:"title"`
	Remark string   `json:"remark"`
	Rows   [][]cell `json:"rows"`
}

// step is the result of one check on a relay's page. Five checks follow the leases from the DHCP server to the relay.
type step struct {
	State    string   `json:"state"`
	Title    string   `json:"title"`
	Evidence []string `json:"evidence"`
}

// finding is a problem that the cluster reports (a diagnose.Finding), prepared for display on a page.
type finding struct {
	ID       string   `json:"id"`
	State    string   `json:"severity"`
	Subject  cell     `json:"subject"`
	Rule     cell     `json:"-"`
	Title    string   `json:"title"`
	Size     string   `json:"size,omitempty"`
	Effect   string   `json:"effect"`
	Evidence []string `json:"evidence"`
	Cure     string   `json:"cure"`
	Commands string   `json:"commands,omitempty"`
	Remark   string   `json:"remark,omitempty"`
}

func safeLines(text string) (out []string) {
	for line := range strings.Lines(text) {
		out = append(out, terminal.Text(strings.TrimSuffix(line, "\n")))
	}
	return out
}

func newFinding(f *diagnose.Finding) finding {
	out := finding{ID: f.GetId(), State: f.GetSeverity(), Subject: subjectCell(f.GetAbout(), f.GetSubject()), Title: terminal.Text(f.GetTitle()), Effect: terminal.Text(f.GetEffect()),
		Size: terminal.Text(f.GetSize()), Evidence: safeLines(f.GetEvidence()), Cure: terminal.Text(f.GetCure()), Commands: terminal.Lines(strings.Join(f.GetCommands(), "\n"))}
	out.Rule = link(f.GetId(), "rule?id="+url.QueryEscape(f.GetId()))
	if f.GetSinceMs() != 0 {
		out.Remark = "seen since " + formatClockTime(time.UnixMilli(f.GetSinceMs()))
	}
	if f.GetSilenced() != "" {
		out.Remark += " · silenced: " + terminal.Text(f.GetSilenced())
	}
	return out
}

// maxFindings is how many findings are shown at the top of a page.
const maxFindings = 6

// addFindings adds the findings for which keep returns true. It returns the worst state among them, or good if there is none.
func (p *page) addFindings(r *request, keep func(*diagnose.Finding) bool) (state string) {
	found := slices.DeleteFunc(slices.Clone(r.view.overview.GetFindings()), func(f *diagnose.Finding) bool { return !keep(f) })
	for _, f := range found[:min(len(found), maxFindings)] {
		p.Findings = append(p.Findings, newFinding(f))
	}
	if len(found) > maxFindings {
		p.Actions = append(p.Actions, link(fmt.Sprintf("All %s findings", formatNumber(len(found))), "findings"))
	}
	if len(found) == 0 {
		return good
	}
	return found[0].GetSeverity()
}

// problemsAbout returns a filter for the warnings and critical findings about these kinds of subject. Without arguments, all kinds match.
func problemsAbout(about ...string) func(*diagnose.Finding) bool {
	return func(f *diagnose.Finding) bool {
		return f.GetSeverity() != note && (len(about) == 0 || slices.Contains(about, f.GetAbout()))
	}
}

// worstAbout returns the worst warning or critical finding about a subject; nil if there is none.
func worstAbout(o *adminv1.Overview, about, subject string) *diagnose.Finding {
	i := slices.IndexFunc(o.GetFindings(), func(f *diagnose.Finding) bool { return problemsAbout(about)(f) && f.GetSubject() == subject })
	if i < 0 {
		return nil
	}
	return o.GetFindings()[i]
}

// subjectCell returns the name of a finding's subject, with a link to its page if it has one.
func subjectCell(about, name string) cell {
	switch about {
	case diagnose.Relay:
		return link(name, "relay?name="+url.QueryEscape(name))
	case diagnose.Source:
		return link(name, "sources?filter="+url.QueryEscape(name))
	case diagnose.Node:
		return link(name, "nodes")
	case diagnose.Link:
		if _, err := netip.ParsePrefix(name); err != nil { // a network link has its own page only if its name is a prefix
			return link(name, "links")
		}
		return link(name, linkHref(name))
	case diagnose.Pool:
		return link(name, "links?filter="+url.QueryEscape(name))
	}
	return text(name)
}

// refusesPage reports whether a call has failed because the certificate of `leasehold ui` was refused or has expired.
func refusesPage(err error) bool { return cli.RefusesCertificate(err) || cli.CertificateHasEnded(err) }

// noAnswerPage returns the page that is shown if no node has answered.
func noAnswerPage(err error) *page {
	if refusesPage(err) {
		return &page{Verdict: newVerdict(unknown, "The cluster refuses this page's certificate",
			"It may be revoked, or have ended. Give leasehold ui a new one. This says nothing about the answers to relays."),
			Notes: safeLines(err.Error()), status: http.StatusServiceUnavailable}
	}
	f := newFinding(diagnose.New(diagnose.ClusterUnreachable, &diagnose.Finding{Title: "No node has answered", Evidence: err.Error()}))
	return &page{Verdict: newVerdict(unknown, "The cluster does not answer", "Nothing is known about it now."), Findings: []finding{f}, status: http.StatusServiceUnavailable}
}

// failedPage returns the error page for a call to the cluster that has failed, although a node has sent the overview. The page shows those findings of the
// overview that may explain the failure.
func failedPage(r *request, err error) *page {
	if refusesPage(err) {
		return noAnswerPage(err)
	}
	p := &page{Verdict: newVerdict(unknown, "The nodes cannot give this page now", leaderlessSentence(r.view.overview)), Notes: safeLines(err.Error()), status: http.StatusServiceUnavailable}
	p.addFindings(r, hindersNodes)
	return p
}

// hindersNodes reports whether a finding can keep the nodes from giving current answers.
func hindersNodes(f *diagnose.Finding) bool {
	return f.GetSeverity() == critical && (f.GetAbout() == diagnose.Cluster || f.GetAbout() == diagnose.Node)
}

// leaderlessSentence returns a warning that the page is not up to date because the nodes have no leader. It returns "" if they have a leader.
func leaderlessSentence(o *adminv1.Overview) string {
	if o.GetStatus().GetLeader() != "" {
		return ""
	}
	return "The nodes that answer have no leader, so nothing here is up to date."
}

// doubtWithoutLeader adds a warning to the page if the nodes have no leader. In that case, the state "good" becomes "unknown". Call it for a page whose counts
// come from one node's copy of the leases, because that copy may be outdated.
func (p *page) doubtWithoutLeader(r *request) {
	if why := leaderlessSentence(r.view.overview); why != "" {
		if p.Verdict.Lead = why; p.Verdict.State == good {
			p.Verdict.State = unknown
		}
		p.addFindings(r, hindersNodes)
	}
}

// dropLinksTo removes the links that lead to the page itself. The code that builds tables and findings cannot omit these links, because it does not know
// on which page they will appear.
func (p *page) dropLinksTo(r *request) {
	own := strings.TrimSuffix(r.path+"?"+r.subject().Encode(), "?")
	drop := func(c *cell) {
		if c.Href == own {
			c.Href = ""
		}
	}
	dropIn := func(rows [][]cell) {
		for _, row := range rows {
			for i := range row {
				drop(&row[i])
			}
		}
	}
	p.Actions = slices.DeleteFunc(p.Actions, func(c cell) bool { return c.Href == own })
	for i := range p.Findings {
		drop(&p.Findings[i].Subject)
		drop(&p.Findings[i].Rule)
	}
	for _, t := range slices.Concat(p.Tables, p.Split) {
		dropIn(t.Rows)
	}
	for _, path := range p.Paths {
		for _, hop := range path.Cards {
			dropIn(hop.Rows)
		}
	}
}

// frame is the header and the footer that all pages have.
type frame struct {
	Cluster, Query, Clock, Footer, JSON string
	Self                                string // the address at which the page is fetched again
	At                                  string // the time beside the search
	Archive                             bool   // whether the search form has a field for a time
	Root                                string // goes before each relative link
	Tabs                                []tab
}

type tab struct {
	Title, Href, State string
	Current            bool
}

func (s *Server) setFrame(r *request, p *page) {
	o := r.view.overview
	p.Time = r.view.at.UTC().Truncate(time.Second)
	p.Frame = frame{Cluster: terminal.Text(o.GetClusterName()), Query: r.query.Get("q"), Clock: p.Time.Format("15:04:05 MST"), JSON: r.href("format", "json"),
		Self: r.href("page", r.query.Get("page")), Root: r.root(), At: r.at(), Archive: s.cfg.History != ""}
	for _, t := range [][]string{{"Overview", ""}, {"Relays", "relays", diagnose.Relay}, {"Links", "links", diagnose.Pool, diagnose.Link}, {"Sources", "sources", diagnose.Source},
		{"Nodes", "nodes", diagnose.Node, diagnose.Cluster}} {
		shown := tab{Title: t[0], Href: r.root() + "./" + t[1], Current: r.path == t[1] || r.path+"s" == t[1]}
		if i := slices.IndexFunc(o.GetFindings(), problemsAbout(t[2:]...)); i >= 0 && t[1] != "" {
			shown.State = o.GetFindings()[i].GetSeverity()
		}
		p.Frame.Tabs = append(p.Frame.Tabs, shown)
	}
	if p.Frame.Cluster == "leasehold" { // the default name says nothing
		p.Frame.Cluster = ""
	}
	nodes := o.GetStatus().GetNodes()
	parts := []string{fmt.Sprintf("%d of %d nodes answered", countFunc(nodes, isReachable), len(nodes)), "as " + terminal.Text(cmp.Or(o.GetNode(), "one of them")) + " sees it"}
	if o == nil {
		parts = []string{"No node answered"}
	}
	if who := strings.Trim(terminal.Text(r.person)+", "+r.view.role, ", "); who != "" {
		parts = append(parts, "you are "+who)
	}
	p.Frame.Footer = strings.Join(append(parts, "this page changes nothing"), " · ")
}

func isReachable(n *adminv1.NodeStatus) bool { return n.GetState() != "unreachable" }

func countFunc[T any](list []T, is func(T) bool) (n int) {
	for _, x := range list {
		if is(x) {
			n++
		}
	}
	return n
}

// formatNumber formats a number with commas between the thousands.
func formatNumber[T int | uint32 | uint64](n T) string {
	s := strconv.FormatUint(uint64(n), 10)
	for i := len(s) - 3; i > 0; i -= 3 {
		s = s[:i] + "," + s[i:]
	}
	return s
}

// formatCount formats a count with the singular or the plural of its noun.
func formatCount[T int | uint32 | uint64](n T, one, many string) string {
	if n == 1 {
		return "1 " + one
	}
	return formatNumber(n) + " " + many
}

// formatNOfAll returns the subject and the verb of a sentence, such as "2 of 3 relays are".
func formatNOfAll(n, all int, one, many string) string {
	switch {
	case n == 0:
		return "No " + one + " is"
	case all == 1:
		return "The " + one + " is"
	case n == all:
		return "All " + formatNumber(n) + " " + many + " are"
	case n == 1:
		return "1 of " + formatNumber(all) + " " + many + " is"
	}
	return formatNumber(n) + " of " + formatNumber(all) + " " + many + " are"
}

// joinSentences joins the sentences that are not empty.
func joinSentences(all ...string) string {
	return strings.Join(slices.DeleteFunc(all, func(s string) bool { return s == "" }), " ")
}

// formatClockTime formats a time in UTC, with its day unless that is today.
func formatClockTime(t time.Time) string {
	if t = t.UTC(); t.Format(time.DateOnly) != time.Now().UTC().Format(time.DateOnly) {
		return t.Format("2 Jan 15:04:05")
	}
	return t.Format(time.TimeOnly)
}

// formatAge formats an age in milliseconds.
func formatAge(ms int64) string {
	if ms < 2000 {
		return "just now"
	}
	return diagnose.Span(time.Duration(ms)*time.Millisecond) + " ago"
}
