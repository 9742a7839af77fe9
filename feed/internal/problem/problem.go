// Package problem describes what is wrong with a source, as typed values. Each source keeps its problems in a Set, and List.Summary turns them
// into the fields of feed.Condition. Program logic uses only Problem.Code and Problem.MissesLeases. Problem.Text is only for the operator.
package problem

import (
	"slices"
	"strings"
)

// Code is the kind of a problem. It decides in which field of feed.Condition the problem appears.
type Code uint8

const (
	// Unreachable means that the source cannot read its server at all. It appears in Trouble, and sets Away.
	Unreachable Code = iota + 1
	// Fault means that a part of the source does not work. It appears in Trouble.
	Fault
	// Notice means that the source works, but the operator should change something. It appears in Notice.
	Notice
	// NoRelayData is the Notice that the server does not store relay data. It also sets NoRelayData.
	NoRelayData
	// Recovering means that the server was unreachable, and no resync has begun since. It sets Away, and its text is not shown.
	Recovering
	// Lagging means that the source may be behind its server, which needs no action by the operator. Its text is not shown.
	Lagging
	// Skipped means that a part of the server's configuration is not in use. The leases still reach the cluster, so the agent stays ready.
	Skipped
)

// Problem is one thing that is wrong with a source. A source declares each possible problem without a text, and adds the text when it occurs.
type Problem struct {
	About string // the affected part, as a noun for the log: "dhcpd's lease file"
	Code  Code
	Text  string // the description for the operator; empty: the problem does not exist at present

	// MissesLeases means that the server may have leases that the cluster lacks. It does not depend on the address family.
	MissesLeases bool
}

// With returns p with the given text.
func (p Problem) With(text string) Problem {
	p.Text = text
	return p
}

// WithError returns p with the text of err, or without a text if err is nil.
func (p Problem) WithError(err error) Problem {
	if err == nil {
		return p.With("")
	}
	return p.With(err.Error())
}

// List is the problems that a source has at one moment, in the order in which the operator sees them.
type List []Problem

// Add appends those of the problems that have a text, and returns the extended list.
func (l List) Add(problems ...Problem) List {
	for _, p := range problems {
		if p.Text != "" {
			l = append(l, p)
		}
	}
	return l
}

// MissingLeases returns the problems because of which the cluster may lack leases of the server.
func (l List) MissingLeases() List {
	return slices.DeleteFunc(slices.Clone(l), func(p Problem) bool { return !p.MissesLeases })
}

// Summary returns the fields Trouble, Notice, NoRelayData and Away of feed.Condition. An IPv4 source is also away whenever it may miss leases,
// because the cluster must not report its addresses as free then.
func (l List) Summary(ipv4 bool) (trouble, notice string, noRelayData, away bool) {
	away = l.has(Unreachable) || l.has(Recovering) || ipv4 && len(l.MissingLeases()) > 0
	return l.Trouble(), l.Notice(), l.has(NoRelayData), away
}

// Trouble returns the texts of the problems with the codes Unreachable and Fault.
func (l List) Trouble() string { return l.join(Unreachable, Fault) }

// Notice returns the texts of the problems with the codes Notice and NoRelayData.
func (l List) Notice() string { return l.join(Notice, NoRelayData) }

// NoticeParts returns the fields RelayNotice and OtherNotice of feed.Condition.
func (l List) NoticeParts() (relay, other string) { return l.join(NoRelayData), l.join(Notice) }

// Skipped returns the texts of the problems with the code Skipped.
func (l List) Skipped() string { return l.join(Skipped) }

func (l List) has(code Code) bool {
	return slices.ContainsFunc(l, func(p Problem) bool { return p.Code == code })
}

// join joins the texts of the problems that have one of the codes. It leaves out duplicates: two readers of one server find the same problem.
func (l List) join(codes ...Code) string {
	var texts []string
	for _, p := range l {
		if slices.Contains(codes, p.Code) && !slices.Contains(texts, p.Text) {
			texts = append(texts, p.Text)
		}
	}
	return strings.Join(texts, "; ")
}
