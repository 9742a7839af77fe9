package mtls

import (
	"net/url"
	"testing"
	"time"

	"pgregory.net/rapid"

	"github.com/google/go-cmp/cmp"

	"github.com/leasehold/leasehold/internal/certificate"
	"github.com/leasehold/leasehold/internal/test/errtest"
)

func TestIdentityIsWhatACertificateSays(t *testing.T) {
	w := newWorld(t)
	for _, i := range []Identity{
		{Cluster: "isp", Role: Node, Name: "n1"},
		{Cluster: "My ISP/ä.", Role: Operator, Name: "alice@isp.example/noc ?"},
		{Cluster: "isp.example", Role: Feeder, Name: "kea-a", Sources: []string{"kea-a"}},
		{Cluster: "isp", Role: Feeder, Name: "kea 1", Sources: []string{"a&b", "ö"}},
	} {
		cfg := w.issue("x", time.Hour, i.URI())
		c, err := Load(cfg)
		if err != nil {
			t.Errorf("%s: %v", i.URI(), err)
			continue
		}
		if got, err := c.Own(); err != nil || !cmp.Equal(got, i) {
			t.Errorf("%s: %+v, %v", i.URI(), got, err)
		}
	}
}

func TestIdentityThereAndBack(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		some := rapid.StringN(1, 20, 60)
		i := Identity{Cluster: some.Draw(t, "cluster"), Role: rapid.SampledFrom([]Role{Node, Feeder, Operator, Reader, Support}).Draw(t, "role"), Name: some.Draw(t, "name")}
		if i.Role == Feeder {
			i.Sources = rapid.SliceOfN(some, 1, 3).Draw(t, "sources")
		}
		u, err := url.Parse(i.URI())
		errtest.Must(t, err)
		if certificate.KindOf(i.URI()) != certificate.URIName {
			t.Fatalf("%s is not known as a URI", i.URI())
		}
		if got, err := ParseIdentity(u); err != nil || !cmp.Equal(got, i) {
			t.Fatalf("%s: %+v, %v, want %+v", u, got, err, i)
		}
	})
}

func TestGrantsTakeEachSpellingOfAName(t *testing.T) {
	w := newWorld(t)
	for granted, name := range map[string]string{"Node1.Example.": "node1.example", "2001:DB8:0::1": "2001:db8::1"} {
		cfg := w.issue("x", time.Hour, name)
		cfg.Cluster, cfg.Grants = "isp", []Grant{{Role: Node, Names: []string{granted}}}
		if _, err := Load(cfg); err != nil {
			t.Errorf("%s is not granted what %s is: %v", name, granted, err)
		}
	}
}

func TestMayFeed(t *testing.T) {
	i := Identity{Role: Feeder, Name: "x", Sources: []string{"kea-a"}}
	if !i.MayFeed("kea-a") || i.MayFeed("kea-b") || i.MayFeed("x") || (Identity{Role: Operator, Sources: []string{"a"}}).MayFeed("a") {
		t.Error("a feeder feeds its own sources, and nobody else any")
	}
}
