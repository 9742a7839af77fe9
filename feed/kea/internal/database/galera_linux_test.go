package database_test

import (
	"fmt"
	"os"

	"github.com/leasehold/leasehold/internal/test/porttest"
)

const galeraLibrary = "/usr/lib/galera/libgalera_smm.so"

var sqlGaleraCases = []sqlCase{{name: "two nodes", run: sqlGalera, programs: onMariaDB}}

// listGaleraSettings returns the settings of a node that listens at an address, and joins a peer. Without a peer, it founds the cluster.
func (l *sqlLab) listGaleraSettings(address, peer string) []string {
	return []string{"wsrep-on=ON", "wsrep-provider=" + galeraLibrary, "wsrep-cluster-address=gcomm://" + peer, "wsrep-node-address=" + address,
		fmt.Sprintf("wsrep-provider-options=gcache.size=16M;gmcast.listen_addr=tcp://%s;ist.recv_addr=%s", address, l.findAddress()),
		"wsrep-sst-receive-address=" + l.findAddress(), "innodb-autoinc-lock-mode=2"}
}

func (l *sqlLab) findAddress() string { return porttest.Reserve(l.t).String() }

// sqlGalera: a node confirms a commit before the other nodes have applied it.
func sqlGalera(l *sqlLab) {
	needInterop(l.t)
	if _, err := os.Stat(galeraLibrary); err != nil {
		l.t.Fatalf("needs Galera (Debian package galera-4): %v", err)
	}
	const synced = "SELECT variable_value FROM information_schema.global_status WHERE variable_name = 'wsrep_local_state_comment'"
	first := l.findAddress()
	one := l.startServer(l.listGaleraSettings(first, "")...)
	one.await(synced, "Synced")
	early := l.launch(one.config(), newSQLSink())
	early.mustRefuse("log_slave_updates")
	early.stop()

	one.sql("CREATE TABLE first_commit (n INT PRIMARY KEY)") // so a copy is up to date, and needs no transfer of the state
	one.db.Stop()
	two := l.at(one.db.Copy(l.t, append(l.listGaleraSettings(l.findAddress(), first), "log-slave-updates", "server-id=2")...))
	one.restart(append(one.db.Settings, "log-slave-updates")...)
	two.db.Start()
	two.await(synced, "Synced")

	near, far := one.start(), two.start()
	if a, b := near.prove().Database, far.prove().Database; a == 0 || a != b {
		l.t.Errorf("the nodes prove the databases %d and %d, want the same", a, b)
	}
	writer := one.connect()
	leases := checkBarrier(writer, far)
	far.mustKeepSession()

	backup, r := two.connect(), l.lease(1+len(leases))
	backup.sql("FLUSH TABLES WITH READ LOCK") // the node applies no commit meanwhile
	writer.sql(l.insert(r))
	leases = append(leases, r)
	near.mustProve(leases...)
	for range 3 {
		if !far.look().Began.IsZero() {
			l.t.Fatal("a look at the locked node proves something")
		}
	}
	backup.sql("UNLOCK TABLES")
	far.mustProve(leases...)
}
