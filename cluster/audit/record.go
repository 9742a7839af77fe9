package audit

import (
	"log/slog"
	"strings"
	"time"
)

// Action names the operation in an audit record, in plain words such as "save snapshot".
type Action string

// The actions that are audited. A refused call of any other kind is logged with the description from its access rule.
const (
	Join               Action = "join"
	Remove             Action = "remove"
	Leave              Action = "leave"
	TransferLeadership Action = "transfer leadership"
	SaveSnapshot       Action = "save snapshot"
	ForgetSource       Action = "forget source"
	SetGrace           Action = "set grace time"
	ChangePolicy       Action = "change policy"
	Feed               Action = "feed" // a feeder starts a session for a source
	Revoke             Action = "revoke certificate"
	Unrevoke           Action = "unrevoke certificate"
	ListBindings       Action = "list bindings"
	ListConflicts      Action = "list conflicts"
	Search             Action = "search"
	Export             Action = "export"        // a search whose result is saved as a file
	FollowEvents       Action = "follow events" // logged when the stream begins
	Reload             Action = "reload configuration"
	Connect            Action = "connect" // a connection attempt; logged only if it is refused
)

// Who identifies the caller in an audit record. For a connection in clear text, only the address is known.
type Who struct {
	Role    string // node, feeder, operator, reader or support
	Name    string
	From    string // the caller's address and port
	Through string // the name of the node that forwarded the call; empty for a direct call
}

// String returns the role and the name, such as "operator alice", or the address if the name is unknown.
func (w Who) String() string {
	if w.Name == "" {
		return w.From
	}
	return w.Role + " " + w.Name
}

// Record is a line of the audit log.
type Record struct {
	Node    string // the name of the node that writes the line
	Who     Who    // the caller; zero for a local action on the node's machine
	Action  Action
	On      string // what the action applies to: a member, a source, or the kind of bindings listed; empty for the whole cluster or this node
	For     string // the user for whom the caller (such as the web page) makes the request; the caller supplies this name, and it is not verified
	Times   int    // how often the action occurred since the last line of the same kind; 0 and 1 both mean once
	Err     error  // why the action failed or was refused; nil if it succeeded
	Refused bool   // the caller was not authorized; Err has the reason
}

// maxText limits each text in a record, because some texts come from the caller.
const maxText = 512 // octets

// attributes returns the record's fields as log attributes, without the empty ones.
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
