package ui

import (
	"errors"
	"fmt"
	"net/url"
	"testing"

	"google.golang.org/protobuf/encoding/prototext"
	"google.golang.org/protobuf/proto"

	"github.com/leasehold/leasehold/internal/test/errtest"
	adminv1 "github.com/leasehold/leasehold/proto/admin/v1"
)

func TestLongListsAreFilteredAndCut(t *testing.T) {
	for query, want := range map[string]string{
		"":                     "100 rows from bng-0; 1 to 100 of 2,050; ; ./relays?page=2",
		"page=2&filter=BNG-1":  "100 rows from bng-189; 101 to 200 of 1,111; ./relays?filter=BNG-1&page=1; ./relays?filter=BNG-1&page=3",
		"page=9999999999999":   "50 rows from bng-2000; 2,001 to 2,050 of 2,050; ./relays?page=20; ",
		"page=-1&filter=-2049": "1 rows from bng-2049; 1 to 1 of 1; ; ",
		"new=x&format=html":    "100 rows from bng-0; 1 to 100 of 2,050; ; ./relays?new=x&page=2",
		"page=3&format=csv":    "2050 rows from bng-0",
	} {
		values, _ := url.ParseQuery(query)
		list := &table{Head: []string{"Relay"}}
		for i := range 2050 {
			list.add(text(fmt.Sprint("bng-", i)))
		}
		new(page).addList(&request{path: "relays", query: values}, list)
		got := fmt.Sprintf("%d rows from %s", len(list.Rows), list.Rows[0][0].Text)
		if p := list.Pager; p != nil {
			got += fmt.Sprintf("; %s; %s; %s", p.Shown, p.Previous, p.Next)
		}
		if got != want {
			t.Errorf("%s: %q, want %q", query, got, want)
		}
	}
}

func TestOnlyWhatIsKnownIsGreen(t *testing.T) {
	const well = `node: "n1" status {leader: "n1" nodes {name: "n1" ready: true}} relays {relays: 2 counts {leases: 5}}`
	for change, want := range map[string]string{
		``:                                    good,
		`findings {severity: "note"}`:         good,
		`findings {severity: "warning"}`:      warning,
		`status {nodes {name: "n2"}}`:         unknown,
		`sources {agents_missing: "timeout"}`: unknown,
		`relays {unasked_leases: 1}`:          unknown,
		`relays {never_asked: 2}`:             unknown,
	} {
		var o, more adminv1.Overview
		errtest.Must(t, errors.Join(prototext.Unmarshal([]byte(well), &o), prototext.Unmarshal([]byte(change), &more)))
		proto.Merge(&o, &more)
		silent := int(o.GetRelays().GetNeverAsked())
		if got := verdictOf(&o, relayCounts{known: 2, served: 2 - silent, silent: silent}); got.State != want {
			t.Errorf("%s: %+v, want %s", change, got, want)
		}
	}
}
