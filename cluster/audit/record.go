package audit

import (
	"log/slog"
	"strings"
	"time"
)

// Action is what was done, in plain words.
type Action string

// The actions. A refused attempt at something else is described in words of its own.
const (
	Join               Action = "join"
	Remove             Action = "remove"
	Leave              Action = "leave"
	TransferLeadership Action = "transfer leadership"
	SaveSnapshot       Action = "save snapshot"
	ForgetSource       Action = "forget source"
	ChangePolicy       Action = "change policy"
	Feed               Action = "feed" // a session of a source begins
	Revoke             Action = "revoke certificate"
	Unrevoke           Action = "unrevoke certificate"
	ListBindings       Action = "list bindings"
	ListConflicts      Action = "list conflicts"
	Search             Action = "search"
	Export             Action = "export" // a search whose result is saved as a file
	Reload             Action = "reload configuration"
	Connect            Action = "connect" // only refused attempts are written
)

// Who did something. In clear text nobody shows who they are, and only the address is known.
type Who struct {
	Role    string // node, feeder, operator, reader or support
	Name    string
	From    string // the address, with its port
	Through string // the name of the node that has passed the call on; empty: it came directly
}

// String names who did something, for people: "operator alice", or the address in clear text.
func (w Who) String() string {
	if w.Name == "" {
		return w.From
	}
	return w.Role + " " + w.Name
}

// Record is a line of the audit log.
type Record struct {
	Node    string // that writes the line
	Who     Who    // the zero one: somebody on the node's own machine
	Action  Action
	On      string // the member or the source that it was done to, or which bindings were listed; empty: the cluster, or the node itself
	For     string // the person for whom the caller, a web page, says that it asks
	Times   int    // how often since the last line like it, where a program repeats it; 0 and 1: once
	Err     error  // why it was not done; nil: it was
	Refused bool   // Err says that who tried may not do it
}

// A caller decides how long some of the texts are.
const maxText = 512 // octets

// attributes are the record's fields, without those that say nothing.
func (r *Record) attributes() []slog.Attr {
	var list []slog.Attr
	add := func(key, text string) {
		if text != "" {
			list = append(list, slog.String(key, clip(text)))
		}
	}
	add("node", r.Node)
	add("action", string(r.Action))
	add("on", r.On)
	add("role", r.Who.Role)
	add("name", r.Who.Name)
	add("for", r.For)
	add("from", r.Who.From)
	add("through", r.Who.Through)
	add("outcome", r.outcome())
	if r.Err != nil {
		add("error", r.Err.Error())
	}
	if r.Times > 1 {
		list = append(list, slog.Int("times", r.Times))
	}
	return list
}

func (r *Record) outcome() string {
	switch {
	case r.Err == nil:
		return "done"
	case r.Refused:
		return "refused"
	}
	return "failed"
}

func (r *Record) line(now time.Time) slog.Record {
	line := slog.NewRecord(now, slog.LevelInfo, marker, 0)
	line.AddAttrs(r.attributes()...)
	return line
}

func clip(text string) string {
	if len(text) > maxText {
		return strings.ToValidUTF8(text[:maxText], "") + "…"
	}
	return text
}
