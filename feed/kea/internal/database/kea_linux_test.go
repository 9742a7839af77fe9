package database_test

import (
	"net/netip"
	"path/filepath"
	"strings"
	"time"

	"github.com/leasehold/leasehold/cluster/clustertest/netlab"
	"github.com/leasehold/leasehold/feed/kea"
	"github.com/leasehold/leasehold/feed/kea/internal/keatest"
	"github.com/leasehold/leasehold/feed/leasetest"
	"github.com/leasehold/leasehold/internal/test/waittest"
)

// sqlKeaCases have a real Kea, or its configuration.
var sqlKeaCases = []sqlCase{
	{name: "the rows of a real Kea", run: sqlRealRows},
	{name: "Kea has another time zone", run: sqlKeaZone},
	{name: "Kea confirms the time of an expired lease", run: sqlKeaConfirms},
	{name: "Kea's configuration names another database", run: sqlOtherDatabase},
	{name: "Kea writes to another server", run: sqlOtherServer},
	{name: "Kea renews at another server", run: sqlRenewedElsewhere},
}

// newKea configures a Kea for the lab's server. It reclaims no lease.
func (l *sqlLab) newKea(members map[string]any) *keatest.KeaProcess {
	l.t.Helper()
	found := leasetest.FindKea(l.t)
	var hooks []any
	for _, path := range append(found.DatabaseHooks(l.db), found.Hook("lease_cmds")) {
		hooks = append(hooks, map[string]any{"library": path})
	}
	members["lease-database"], members["hooks-libraries"] = l.db.LeaseDatabase(), hooks
	members["expired-leases-processing"] = map[string]any{"reclaim-timer-wait-time": 0}
	k := keatest.NewKea(l.t, members)
	k.Env = []string{"TZ=UTC"}
	return k
}

// launchFor starts an agent that has Kea's command API.
func (l *sqlLab) launchFor(k *keatest.KeaProcess) *sqlAgent {
	config := l.config()
	config.Control = k.Asks()
	return l.launch(config, newSQLSink())
}

// sqlRealRows compares what the agent reads from the log and from a snapshot with Kea's own list.
func sqlRealRows(l *sqlLab) {
	k := l.newKea(map[string]any{})
	k.Start()
	a := l.launchFor(k)
	a.mustProve()
	k.AddMany(0, 20)
	var list struct{ Leases []keatest.PageLease }
	k.Must("lease6-get-all", nil, &list)
	var want []sqlLease
	relays := map[netip.Prefix]int{}
	for _, r := range list.Leases {
		if r.Type != "IA_PD" {
			r.PrefixLen = 128
		}
		if p := netip.PrefixFrom(netip.MustParseAddr(r.Address), int(r.PrefixLen)); r.State == 0 {
			want = append(want, sqlLease{prefix: p, client: keatest.HexOctets(l.t, strings.ReplaceAll(r.DUID, ":", "")), iaid: r.IAID, valid: r.Valid, transaction: r.CLTT})
			relays[p] = len(r.Context.ISC.Relays) + len(r.Context.ISC.RelayInfo)
		}
	}
	if len(want) != 18 { // two are declined
		l.t.Fatalf("Kea lists %d leases", len(want))
	}
	for _, agent := range []*sqlAgent{a, l.launchFor(k)} {
		agent.mustProve(want...)
		seen := agent.sink.Seen()
		for p, r := range seen.Leases {
			if len(r.GetRelays()) != relays[p] {
				l.t.Errorf("%v has %d relays, want %d", p, len(r.GetRelays()), relays[p])
			}
		}
		if len(seen.Links) != 2 {
			l.t.Errorf("links %v, want Kea's two subnets", seen.Links)
		}
	}
}

// sqlKeaZone: Kea writes its local time, without the zone.
func sqlKeaZone(l *sqlLab) {
	k := l.newKea(map[string]any{})
	k.Env = []string{"TZ=EST5"}
	k.Start()
	running := l.start()
	k.AddMany(0, 1)
	running.mustRefuse("off by -5 hours")

	later := l.launch(l.config(), newSQLSink())
	later.mustRefuse("another time zone")
	if !l.isPostgres() { // from PostgreSQL, Kea reads the same wrong time as the agent
		l.launchFor(k).mustRefuse("off by -5 hours")
	}

	k.Stop()
	k.Env = []string{"TZ=UTC"}
	k.Start()
	k.AddMany(10, 1)
	running.prove()
	later.prove()
}

// sqlKeaConfirms: after a long pause all leases have really expired, which looks like another time zone.
func sqlKeaConfirms(l *sqlLab) {
	k, r := l.newKea(map[string]any{}), keatest.MadeLease(0)
	k.Start()
	r["expire"] = time.Now().Unix() - 5*3600
	k.Add(r)
	l.launch(l.config(), newSQLSink()).mustRefuse("another time zone")
	l.launchFor(k).mustProve()
}

func sqlOtherDatabase(l *sqlLab) {
	k, config := keatest.NewKea(l.t, nil), l.config()
	config.KeaConfig = filepath.Join(k.Dir, "kea-dhcp6.conf")
	a, database := l.launch(config, newSQLSink()), l.db.LeaseDatabase()
	a.mustRefuse("is a memfile")

	database["name"] = "other"
	k.Configure(map[string]any{"lease-database": database})
	a.mustRefuse(`database "other"`)
	if _, err := kea.CheckDatabase(l.t.Context(), config); err == nil || !strings.Contains(err.Error(), `database "other"`) {
		l.t.Errorf("the check returns %v", err)
	}

	k.Configure(map[string]any{"lease-database": l.db.LeaseDatabase()})
	a.mustProve()
	k.Configure(map[string]any{"lease-database": database}) // while the log is read
	if !a.look().Began.IsZero() {
		l.t.Error("the next look proves something")
	}
	a.mustRefuse(`database "other"`)
}

// sqlOtherServer: a failover has left the old server running, and the agent still reads that one.
func sqlOtherServer(l *sqlLab) {
	const trouble = "Kea has given leases that are not in this database"
	network := netlab.New(l.t)
	server, generator := network.Host("kea"), network.Host("generator")
	db := l.original.Copy(l.t)
	db.Namespace = server.Namespace()
	db.Start()
	k := l.at(db).newKea(map[string]any{
		"interfaces-config": map[string]any{"interfaces": []string{netlab.Interface + "/" + server.Addr.String()}},
		"subnet6":           []any{map[string]any{"id": 1, "subnet": "2001:db8:547::/64", "pools": []any{map[string]any{"pool": "2001:db8:547::1:0/112"}}}},
	})
	k.Path = "ip"
	k.Run("netns", "exec", server.Namespace(), keatest.KeaBinary(l.t, "kea-dhcp6"), "-c", filepath.Join(k.Dir, "kea-dhcp6.conf"))
	k.Until("answers commands", func() bool { return k.Command("status-get", nil, nil) == nil })
	a := l.launchFor(k)
	a.awaitResyncs(1)
	r := l.lease(1)
	l.sql(l.insert(r)) // so Kea's address may be that of a proxy
	a.mustProve(r)
	waittest.Until(l.t, "the agent notices it", func() bool {
		_, _ = generator.TryRun("perfdhcp", "-6", "-A", "1", "-l", generator.Addr.String(), "-r", "10", "-R", "20000", "-p", "1", server.Addr.String()) // it fails for a late reply
		a.look()
		return strings.Contains(a.Condition().Trouble, trouble)
	})
	a.mustRefuse(trouble)
}

// sqlRenewedElsewhere: a renewal is no new lease in Kea's statistics, but the old server's copy of the lease would run out.
func sqlRenewedElsewhere(l *sqlLab) {
	other, lease := l.startServer(), l.lease(2)
	l.sql(l.insert(lease))
	renewed := lease
	renewed.transaction += 30
	other.sql(l.insert(renewed), "UPDATE LEASES SET hwtype = 0, hwaddr_source = 0") // Kea reads no NULL there
	k := other.newKea(map[string]any{})
	k.Start()
	database := l.launch(l.config(), newSQLSink()).prove().Database
	a := l.launchFor(k)
	waittest.Until(l.t, "the agent notices it", func() bool {
		a.look()
		return strings.Contains(a.Condition().Trouble, "not in this database")
	})
	if p := a.look(); !p.Began.IsZero() || p.Database == database {
		l.t.Errorf("proof %+v: it must prove nothing, and no agent of the database %d may prove for this Kea", p, database)
	}
}
