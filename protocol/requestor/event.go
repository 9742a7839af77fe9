package requestor

import (
	"encoding/json"
	"fmt"
)

// EventKind is the type of an Event that Watch reports.
type EventKind uint8

// The events of Watch.
const (
	EventSubscribed      EventKind = iota + 1 // a server has accepted the subscription
	EventChange                               // a client has changed; bindings that have ended have lifetimes of 0
	EventCatchUpComplete                      // all earlier changes were reported
	EventDataMissing                          // the server cannot send all changes; Watch fetches the bindings again with a bulk query
	EventIdle                                 // nothing has changed, and the server is alive
	EventTerminated                           // the subscription at this server has ended; Watch continues at another server
)

// String returns the name of the event kind, as it appears in JSON.
func (k EventKind) String() string {
	switch k {
	case EventSubscribed:
		return "subscribed"
	case EventChange:
		return "change"
	case EventCatchUpComplete:
		return "catch-up-complete"
	case EventDataMissing:
		return "data-missing"
	case EventIdle:
		return "idle"
	case EventTerminated:
		return "terminated"
	}
	return fmt.Sprintf("event %d", uint8(k))
}

// Event is one notification from Watch. The Event and all data that it points to are valid only until the handler returns.
type Event struct {
	Kind   EventKind
	Server string  // the server as given to Watch; a host name is shown together with its address
	Client *Client // the changed client; set only for EventChange
	// Recovered is true if the event comes from a recovery: the bulk queries that Watch sends after EventDataMissing. It is set for each change
	// that the recovery finds, and for the EventCatchUpComplete that ends the recovery.
	Recovered bool
	// FoundBy identifies the bulk query that found this change during a recovery (see Recovered). It is the query's position in
	// ActiveQuery.Recover, counted from 1. It is 0 if the event does not come from one of those queries.
	FoundBy int
	// Partial is set only for EventCatchUpComplete. It means that, after EventDataMissing, Watch could look up only the bindings that it
	// already knew. So new clients may still be missing. See ActiveQuery.Recover.
	Partial bool
	// HasBaseTime is true if the message had OPTION_LQ_BASE_TIME. BaseTime is then its value: seconds since 2000-01-01T00:00:00Z by the
	// server's clock, modulo 2^32.
	HasBaseTime bool
	BaseTime    uint32
	// HasResume is true if Resume is set. Resume is the base time from which a subscription can safely resume. After the caller has processed
	// this event, it can use Resume as the StartTime of a later Watch, and will miss no change. Resume does not advance while the subscription
	// catches up, or while missing data has not been recovered (RFC 7653 8.4.1).
	HasResume bool
	Resume    uint32
	Err       error // why the subscription has ended; set only for EventTerminated
}

// The shape of an event in `leasehold watch --json`. Programs outside the project read it.
type jsonEvent struct {
	Event     string  `json:"event"`
	BaseTime  *uint32 `json:"base_time,omitempty"`
	Recovered bool    `json:"recovered,omitempty"`
	Partial   bool    `json:"partial,omitempty"`
	Server    string  `json:"server,omitempty"`
	Reason    string  `json:"reason,omitempty"`
}

// AppendJSON appends e as one JSON object, without a trailing newline:
//
//	{"event":"change","base_time":849123456,"duid":"00:01:…", and what else Client.AppendJSON writes}
//	{"event":"idle","base_time":849123456}
//	{"event":"terminated","base_time":849123456,"server":"[::1]:547","reason":"…"}
//
// The object has "recovered":true if e.Recovered is set: for the changes that Watch finds with bulk queries after missing data, and for the
// catch-up-complete event after them. In a terminated event, base_time is the time to resume from; it is omitted if that time is unknown.
func (e *Event) AppendJSON(dst []byte) ([]byte, error) {
	j := jsonEvent{Event: e.Kind.String(), Recovered: e.Recovered, Partial: e.Partial}
	if e.HasBaseTime {
		j.BaseTime = &e.BaseTime
	}
	if e.Kind == EventTerminated || e.Kind == EventSubscribed {
		j.Server = e.Server
	}
	if e.Err != nil {
		j.Reason = e.Err.Error()
	}
	b, err := json.Marshal(j)
	if err != nil {
		return dst, fmt.Errorf("write event %v as JSON: %w", e.Kind, err)
	}
	dst = append(dst, b...)
	if e.Client == nil {
		return dst, nil
	}
	mark := len(dst)
	if dst, err = e.Client.AppendJSON(dst); err != nil {
		return dst[:mark], err
	}
	dst[mark-1], dst = ',', append(dst[:mark], dst[mark+1:]...) // two objects become one
	return dst, nil
}
