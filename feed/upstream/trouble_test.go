package upstream

import (
	"errors"
	"testing"
)

func TestConditionShowsThreeProblems(t *testing.T) {
	var s Source
	for _, step := range []struct {
		about, err, want string
		away             bool
	}{
		{"relay-id 2", "refused", "relay-id 2: refused", false},
		{subscribing, "no room", "relay-id 2: refused; no room", false},
		{reaching, "a\nb", "a; b; relay-id 2: refused; no room", true},
		{"relay-id 1", "refused", "a; b; relay-id 1: refused; relay-id 2: refused; and 1 more", true},
		{reading, "unreadable", "a; b; unreadable; relay-id 1: refused; and 2 more", true},
		{reaching, "", "unreadable; relay-id 1: refused; relay-id 2: refused; and 1 more", false},
	} {
		var err error
		if step.err != "" {
			err = errors.New(step.err)
		}
		s.troubles.set(step.about, err)
		if c := s.Condition(); c.Trouble != step.want || c.Away != step.away {
			t.Errorf("%+v: %+v", step, c)
		}
	}
}
