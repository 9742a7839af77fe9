package read

import (
	"errors"
	"testing"

	"github.com/leasehold/leasehold/cluster/internal/contract"
)

func TestConfirmTerm(t *testing.T) {
	const term = 5
	down := errors.New("connection refused")
	for _, tc := range []struct {
		name    string
		answers []voterTerm
		ok      bool
	}{
		{"alone", []voterTerm{{term: term}}, true},
		{"two of three", []voterTerm{{term: term}, {err: down}, {term: term}}, true},
		{"one of three", []voterTerm{{term: term}, {err: down}, {err: down}}, false},
		{"newer term", []voterTerm{{term: term}, {term: term + 1}, {term: term + 1}}, false},
		{"one in a newer term", []voterTerm{{term: term + 1}, {term: term}, {term: term}}, true},
		{"half of four", []voterTerm{{term: term}, {term: term}, {err: down}, {err: down}}, false},
		{"three of five", []voterTerm{{err: down}, {term: term}, {term: term}, {err: down}, {term: term}}, true},
	} {
		answers := make(chan voterTerm, len(tc.answers))
		for _, a := range tc.answers {
			answers <- a
		}
		err := confirmTerm(answers, len(tc.answers), term)
		if (err == nil) != tc.ok {
			t.Errorf("%s: %v", tc.name, err)
		}
		if err != nil && !errors.Is(err, contract.ErrNotLeader) {
			t.Errorf("%s: %v is not ErrNotLeader", tc.name, err)
		}
	}
}
