package roster

import (
	"context"
	"errors"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/leasehold/leasehold/cluster/internal/contract"
	"github.com/leasehold/leasehold/cluster/membership"
)

// heard knows who is at the addresses that a node is to join.
type heard struct {
	contract.Discovery
	seeds []membership.Seed
}

func (h heard) Settled() bool { return h.seeds != nil }

func (h heard) Seeds() []membership.Seed { return h.seeds }

func (h heard) Foreign() []membership.Peer { return nil }

// asked answers for nodes whose address is the name of their cluster.
type asked struct {
	contract.Peers
	claims string // the cluster that has a member at the address of who asks
}

func (a asked) Members(_ context.Context, addr string) ([]contract.Member, error) {
	if addr == a.claims {
		return []contract.Member{{RaftAddress: "me:1"}}, nil
	}
	return []contract.Member{{RaftAddress: "other:1"}}, nil
}

// TestWhichClusterIsMeant: p1 and p2 are of production, s of staging.
func TestWhichClusterIsMeant(t *testing.T) {
	at := func(ids ...string) membership.Seed { return membership.Seed{Peers: ids} }
	self, nobody, hidden := membership.Seed{Self: true}, membership.Seed{}, membership.Seed{Hidden: true}
	all := []string{"p1", "p2", "s"}
	for name, tc := range map[string]struct {
		join   []membership.Seed
		expect int
		claims string
		hears  []string
		want   string // who is asked; empty: a cluster may be founded
		says   string // the error
	}{
		"nobody is heard":                 {join: []membership.Seed{nobody}, expect: 3},
		"not looked yet":                  {hears: all, says: "still looking"},
		"one is named":                    {join: []membership.Seed{at("p1")}, hears: all, want: "p1 p2"},
		"one is named, founders expected": {join: []membership.Seed{self, nobody, at("s")}, expect: 3, hears: all, want: "s"},
		"one is named, another claims":    {join: []membership.Seed{at("p2")}, claims: "staging", hears: all, want: "p1 p2"},
		"both are named":                  {join: []membership.Seed{at("p2"), at("s")}, expect: 3, hears: all, says: "p2 (production) of cluster production, s (staging) of cluster staging. Correct"},
		"both at one name":                {join: []membership.Seed{at("p2", "s")}, hears: all, says: "Correct cluster.name"},
		"named do not answer":             {join: []membership.Seed{nobody}, hears: []string{"s"}, says: "but others are: s"},
		"named do not answer, lone":       {join: []membership.Seed{self, nobody}, expect: 1, hears: []string{"s"}, says: "but others are: s"},
		"founders hear another":           {join: []membership.Seed{self, nobody}, expect: 3, hears: []string{"s"}},
		"founders are claimed":            {join: []membership.Seed{self, nobody}, expect: 3, claims: "staging", hears: all, says: "has a member at this node's address: s"},
		"first node":                      {join: []membership.Seed{self}, expect: 1, hears: []string{"s"}},
		"first node, emptied":             {join: []membership.Seed{self}, expect: 1, claims: "production", hears: all, want: "p1 p2"},
		"only joins, named by others":     {join: []membership.Seed{self}, hears: []string{"p1", "p2"}, want: "p1 p2"},
		"only joins, named by two":        {join: []membership.Seed{self}, hears: all, says: "names no other node"},
		"somebody behind a balancer":      {join: []membership.Seed{hidden}, hears: []string{"p1", "p2"}, want: "p1 p2"},
		"somebody, and two are heard":     {join: []membership.Seed{hidden}, hears: all, says: "Correct cluster.name"},
	} {
		t.Run(name, func(t *testing.T) {
			ro := New(Config{BootstrapExpect: tc.expect, RaftAddress: "me:1", RaftStallTimeout: time.Minute},
				Deps{Discovery: heard{seeds: tc.join}, Peers: asked{claims: tc.claims}})
			var founded []clustered
			for _, id := range tc.hears {
				cluster := map[byte]string{'p': "production", 's': "staging"}[id[0]]
				founded = append(founded, clustered{ID: id, Name: id, GRPCAddress: cluster, cluster: cluster})
			}
			members, err := ro.meant(t.Context(), founded)
			var ids []string
			for _, m := range members {
				ids = append(ids, m.ID)
			}
			slices.Sort(ids)
			if got := strings.Join(ids, " "); got != tc.want || (err == nil) != (tc.says == "") || err != nil && !strings.Contains(err.Error(), tc.says) {
				t.Errorf("asks %q, %v; want %q, %q", got, err, tc.want, tc.says)
			}
			if err != nil && !errors.Is(err, errUnclear) && !errors.Is(err, errNotLooked) {
				t.Errorf("%v is no reason that the node tells", err)
			}
		})
	}
}
