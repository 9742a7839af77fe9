//go:build linux

package feedtest

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os/exec"
	"testing"
	"time"

	"github.com/leasehold/leasehold/cluster/clustertest/netlab"
	"github.com/leasehold/leasehold/internal/test/slowtest"
)

// TestPostgres has a Kea whose leases are in PostgreSQL, so that there is no lease file, and which lists them in an order that is not that
// of addresses: the language of the database passes over punctuation.
func TestPostgres(t *testing.T) {
	t.Parallel()
	var database map[string]any
	s := newScene(t, func(kea *netlab.Host) KeaConfig {
		c := pushed(kea)
		database = Postgres(t, kea, "en-US-u-ka-shifted")
		c.Threads, c.Database = 8, database
		return c
	}, pushAndPull(3*time.Second))
	n := leases(t, slowtest.Size(100, 300)) / 2
	s.leases(n)
	s.operator()
	s.restarts(n / 10)
	s.failover(database)
	s.loses(database, "the loss of the table", "TRUNCATE lease6 CASCADE")
}

// TestNewestClientReleasesInADatabase: nothing is pushed, and no newer lease shows that the database has lost none. Kea's count does.
func TestNewestClientReleasesInADatabase(t *testing.T) {
	t.Parallel()
	s := newScene(t, func(kea *netlab.Host) KeaConfig {
		return KeaConfig{Database: Postgres(t, kea, "en-US")}
	}, func(k *Kea) []string {
		return []string{"--control", "unix:" + k.Socket, "--resync", resync(time.Second)}
	})
	only := s.clients(1, Single)
	Do(t, only, (*Client).Acquire)
	s.equal("the leases of one client")
	s.compared("the client")
	Do(t, only, (*Client).Release)
	s.equal("its release")
}

// failover gives Kea the table as it was a moment ago, as a replica has it that lacks the newest transactions. As many leases were given since as were
// released: no count shows the loss.
func (s *scene) failover(database map[string]any) {
	s.Helper()
	old := s.everywhere(8)
	Do(s.T, old, (*Client).Acquire)
	s.equal("leases before a failover of the database")
	s.sql(database, "CREATE TABLE replica AS TABLE lease6")
	s.nextSecond()
	Do(s.T, s.everywhere(8), (*Client).Acquire)
	Do(s.T, old, (*Client).Release)
	s.compared("the failover")
	s.loses(database, "a failover", "BEGIN; DELETE FROM lease6; INSERT INTO lease6 SELECT * FROM replica; COMMIT")
}

// loses changes the table of leases below Kea, which its clients know nothing of: the cluster keeps what they have.
func (s *scene) loses(database map[string]any, what, sql string) {
	s.Helper()
	before, err := s.cluster.Bindings(s.Context(), s.cluster.Follower(), source)
	if err != nil {
		s.Fatal(err)
	}
	s.sql(database, sql)
	for range 3 {
		Do(s.T, s.everywhere(4), (*Client).Acquire)
		s.compared(what)
	}
	after, err := s.cluster.Bindings(s.Context(), s.cluster.Follower(), source)
	if err != nil {
		s.Fatal(err)
	}
	for p := range before {
		if _, there := after[p]; !there {
			s.Errorf("%v has ended after %s", p, what)
		}
	}
}

// sql has the database do something that Kea does not notice.
func (s *scene) sql(database map[string]any, command string) {
	s.Helper()
	p := &postgres{tb: s.T, dir: database["host"].(string)}
	p.run(exec.Command("psql", "--host", p.dir, "--username", "postgres", "--dbname", "kea", "--command", command))
}

// compared waits until the agent has compared all leases once more.
func (s *scene) compared(beside string) {
	s.Helper()
	from := int64(0)
	Until(s.T, "the next comparison, beside "+beside, func(ctx context.Context) error {
		var out struct {
			Sources []struct {
				Last int64 `json:"last_resync_ms"`
			}
		}
		text, err := s.cluster.command(ctx, s.cluster.Nodes[0], "sources", "--json", "--cluster", s.cluster.Nodes[0].GRPC)
		if err == nil {
			err = json.Unmarshal(text, &out)
		}
		if err != nil || len(out.Sources) != 1 {
			return fmt.Errorf("%d sources: %w", len(out.Sources), err)
		}
		if from == 0 {
			from = out.Sources[0].Last
		}
		if out.Sources[0].Last == from {
			return errors.New("the same as before")
		}
		return nil
	})
}
