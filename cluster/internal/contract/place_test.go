package contract

import (
	"testing"

	"github.com/hashicorp/raft"
)

func TestPlaceIsCarriedInTheAddress(t *testing.T) {
	for _, p := range []Place{
		{Raft: "[2001:db8::1]:5471", GRPC: "node.example:5470", Name: "a"},
		{Raft: "h:1", GRPC: "h:2", Name: "a/b"},
		{Raft: "h:1", GRPC: "h:2"},
	} {
		if got := PlaceOf(p.Address()); got != p {
			t.Errorf("place %+v came back as %+v", p, got)
		}
	}
	for _, a := range []raft.ServerAddress{"", "h:1", "h:1/h:2", "/", "//"} {
		if got := PlaceOf(a); len(got.Raft)+len(got.GRPC)+len(got.Name) > len(a) {
			t.Errorf("address %q: %+v", a, got)
		}
	}
}
