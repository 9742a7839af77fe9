package systemtest

import (
	"context"
	"encoding/binary"
	"fmt"
	"net"
	"net/netip"
	"strconv"
	"strings"
	"time"

	mysql "github.com/go-mysql-org/go-mysql/client"
	"github.com/jackc/pgx/v5/pgconn"

	"github.com/leasehold/leasehold/cluster/clustertest/netlab"
	"github.com/leasehold/leasehold/feed/leasetest"
)

// tablePatience limits one read, during which the judge sees no answers.
const tablePatience = 5 * time.Second

// leaseTable reads all leases of a database by SELECT, on a connection that stays open. It does not use the log, as the agents do.
//
// A lease may end and begin again between two reads. So triggers count the ends of each address, in the table lease_ends.
type leaseTable struct {
	host    *netlab.Host
	address netip.AddrPort
	program string
	ipv6    bool
	down    bool // the test has stopped the server

	postgres *pgconn.PgConn
	mariadb  *mysql.Conn
	listed   map[netip.Addr]tableRow // the last list
}

type tableRow struct {
	fileRow
	ends string
}

func (l *leaseTable) name() string {
	if l.ipv6 {
		return "lease6"
	}
	return "lease4"
}

// makeTriggers returns the statements that make lease_ends, and keep it.
func (l *leaseTable) makeTriggers() string {
	const ended = "NEW.state <> 0 OR NEW.valid_lifetime = 0"
	triggers := `CREATE FUNCTION count_end() RETURNS trigger LANGUAGE plpgsql AS $$ BEGIN
			INSERT INTO lease_ends VALUES (OLD.address, 1) ON CONFLICT (address) DO UPDATE SET ends = lease_ends.ends + 1; RETURN NULL; END $$;
		CREATE TRIGGER count_deleted AFTER DELETE ON %[1]s FOR EACH ROW EXECUTE FUNCTION count_end();
		CREATE TRIGGER count_ended AFTER UPDATE ON %[1]s FOR EACH ROW WHEN (%[2]s) EXECUTE FUNCTION count_end();`
	if l.program != leasetest.PostgreSQL {
		triggers = `CREATE TRIGGER count_deleted AFTER DELETE ON %[1]s FOR EACH ROW
				INSERT INTO lease_ends VALUES (OLD.address, 1) ON DUPLICATE KEY UPDATE ends = ends + 1;
			CREATE TRIGGER count_ended AFTER UPDATE ON %[1]s FOR EACH ROW
				INSERT INTO lease_ends SELECT OLD.address, 1 FROM DUAL WHERE %[2]s ON DUPLICATE KEY UPDATE ends = ends + 1;`
	}
	return fmt.Sprintf(`CREATE TABLE lease_ends AS SELECT address, 0 AS ends FROM %[1]s; ALTER TABLE lease_ends ADD PRIMARY KEY (address);`+triggers,
		l.name(), ended)
}

// readRows returns what has changed since the last read. released tells when the client of a row has last sent a release.
//
// A server that the test has stopped still has its leases, except perhaps those that were released. If a read fails otherwise, no lease is sure.
func (l *leaseTable) readRows(released func(fileRow) time.Time) (rows []fileRow) {
	listed, err := l.fetchLeases()
	if err != nil {
		l.close()
		return l.forgetRows("unknown: "+err.Error(), func(row fileRow) bool { return !l.down || time.Since(released(row)) < 2*tablePatience })
	}
	for address, old := range l.listed {
		if row, ok := listed[address]; !ok || row.ends != old.ends {
			rows = append(rows, fileRow{address: address, text: "an end"})
		}
	}
	for address, row := range listed {
		if row != l.listed[address] {
			rows = append(rows, row.fileRow)
		}
	}
	l.listed = listed
	return rows
}

// forgetRows returns an end for each listed lease that fits. If the next read still finds the lease, it is new.
func (l *leaseTable) forgetRows(why string, fits func(fileRow) bool) (ends []fileRow) {
	for address, row := range l.listed {
		if fits(row.fileRow) {
			ends = append(ends, fileRow{address: address, text: why})
			delete(l.listed, address)
		}
	}
	return ends
}

func (l *leaseTable) fetchLeases() (map[netip.Addr]tableRow, error) {
	ctx, cancel := context.WithTimeout(context.Background(), tablePatience) // it also reads while the test cleans up
	defer cancel()
	id, ask, columns := "hwaddr", l.askPostgreSQL, "encode(%s, 'hex'), extract(epoch FROM expire)::bigint"
	if l.ipv6 {
		id = "duid"
	}
	if l.program != leasetest.PostgreSQL {
		ask, columns = l.askMariaDB, "HEX(%s), UNIX_TIMESTAMP(expire)"
	}
	rows, err := ask(ctx, fmt.Sprintf("SELECT address, "+columns+", COALESCE(ends, 0) FROM %s LEFT JOIN lease_ends USING (address) "+
		"WHERE state = 0 AND valid_lifetime > 0", id, l.name()))
	listed := map[netip.Addr]tableRow{}
	for _, fields := range rows {
		if n, err := strconv.ParseUint(fields[0], 10, 32); err == nil {
			fields[0] = net.IP(binary.BigEndian.AppendUint32(nil, uint32(n))).String()
		}
		row := parseRow(fields[0], fields[1], fields[2], strings.Join(fields[1:], ","))
		listed[row.address] = tableRow{row, fields[3]}
	}
	return listed, err
}

func (l *leaseTable) dial(ctx context.Context, network, address string) (net.Conn, error) {
	return l.host.Dial(ctx, net.Dialer{}, network, address)
}

func (l *leaseTable) askPostgreSQL(ctx context.Context, query string) (rows [][]string, err error) {
	if l.postgres == nil {
		config, err := pgconn.ParseConfig("postgres://kea@" + l.address.String() + "/kea?sslmode=disable")
		if err != nil {
			return nil, err
		}
		config.Password, config.DialFunc = leasetest.DatabasePassword, l.dial
		if l.postgres, err = pgconn.ConnectConfig(ctx, config); err != nil {
			return nil, err
		}
	}
	result := l.postgres.ExecParams(ctx, query, nil, nil, nil, nil).Read()
	for _, row := range result.Rows {
		rows = append(rows, []string{string(row[0]), string(row[1]), string(row[2]), string(row[3])})
	}
	return rows, result.Err
}

func (l *leaseTable) askMariaDB(ctx context.Context, query string) (rows [][]string, err error) {
	if l.mariadb == nil {
		limit := func(c *mysql.Conn) error { c.ReadTimeout, c.WriteTimeout = tablePatience, tablePatience; return nil }
		if l.mariadb, err = mysql.ConnectWithDialer(ctx, "tcp", l.address.String(), "kea", leasetest.DatabasePassword, "kea", l.dial, limit); err != nil {
			return nil, err
		}
	}
	result, err := l.mariadb.Execute(query)
	if err != nil {
		return nil, err
	}
	defer result.Close()
	for i := range result.RowNumber() {
		fields := make([]string, result.ColumnNumber())
		for k := range fields {
			field, err := result.GetString(i, k)
			if err != nil {
				return nil, err
			}
			fields[k] = strings.Clone(field) // Close gives the memory back
		}
		rows = append(rows, fields)
	}
	return rows, nil
}

func (l *leaseTable) close() {
	if l.postgres != nil {
		_ = l.postgres.Close(context.Background()) // it has only read
	}
	if l.mariadb != nil {
		_ = l.mariadb.Close() // it has only read
	}
	l.postgres, l.mariadb = nil, nil
}
