package database_test

import (
	"errors"
	"fmt"
	"net/url"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"time"

	"github.com/leasehold/leasehold/feed/kea"
	"github.com/leasehold/leasehold/feed/leasetest"
	"github.com/leasehold/leasehold/internal/test/catest"
	"github.com/leasehold/leasehold/internal/test/errtest"
	"github.com/leasehold/leasehold/internal/test/porttest"
)

// sqlSetupCases are about the login, and the settings of a server.
var sqlSetupCases = []sqlCase{
	{name: "the check names all that is missing, and its advice works", run: sqlCheck},
	{name: "the check warns of commits that a crash loses", run: sqlCheckCommits, programs: onPostgres},
	{name: "the check names the schema", run: sqlCheckSchema, programs: onPostgres},
	{name: "the check refuses system versioning", run: sqlCheckVersioning, programs: onMariaDB},
	{name: "the password stays secret", run: sqlPassword},
	{name: "TLS", run: sqlTLS},
}

// mustLack checks that CheckDatabase finds problems with each of the texts. It returns the lines of all cures.
func (l *sqlLab) mustLack(texts ...string) (cures []string) {
	l.t.Helper()
	_, err := kea.CheckDatabase(l.t.Context(), l.config())
	needs, ok := errors.AsType[kea.DatabaseSetupError](err)
	if !ok {
		l.t.Fatalf("the check returns %v, want a DatabaseSetupError", err)
	}
	problems := ""
	for _, n := range needs {
		problems, cures = problems+n.Problem+"\n", append(cures, strings.Split(n.Cure, "\n")...)
	}
	for _, text := range texts {
		if !strings.Contains(problems, text) {
			l.t.Errorf("the check does not find %q, but:\n%s", text, problems)
		}
	}
	return cures
}

// followAdvice runs the SQL among the cures, and returns the lines for the configuration of MariaDB or MySQL as settings.
func (l *sqlLab) followAdvice(cures []string) (settings []string) {
	l.t.Helper()
	for i, line := range cures {
		if statement, ok := strings.CutSuffix(line, ";"); ok {
			l.sql(strings.ReplaceAll(statement, "'...'", "'"+leasetest.DatabasePassword+"'"))
		} else if i > 0 && strings.Contains(cures[i-1], "[mysqld]") {
			settings = append(settings, strings.ReplaceAll(line, " = ", "="))
		}
	}
	return settings
}

func (l *sqlLab) mustPassCheck() {
	l.t.Helper()
	_, err := kea.CheckDatabase(l.t.Context(), l.config())
	errtest.Must(l.t, err)
	l.awaitReaders(0)
	l.start().stop()
}

func sqlCheck(l *sqlLab) {
	if l.isPostgres() {
		checkPostgresSetup(l.startServer("wal_level=replica"))
	} else {
		checkBinlogSetup(l.startServer("skip-log-bin", "binlog-format=STATEMENT", "binlog-row-image=MINIMAL"))
	}
}

func checkPostgresSetup(l *sqlLab) {
	l.sql("ALTER ROLE leasehold NOREPLICATION", "DROP OWNED BY leasehold", "ALTER TABLE lease6 REPLICA IDENTITY NOTHING",
		"ALTER PUBLICATION leasehold DROP TABLE lease6", "ALTER PUBLICATION leasehold SET (publish = 'insert')")
	l.followAdvice(l.mustLack("wal_level is replica", "may not read the log", "may not read the table lease6", "does not name the deleted rows",
		"lacks the table lease6", "leaves out some kinds of change"))
	if got := l.sql("SELECT setting FROM pg_file_settings WHERE name = 'wal_level'"); got != "logical" { // the command line hides it
		l.t.Errorf("the advice sets wal_level to %q", got)
	}
	l.restart()
	l.mustPassCheck()

	l.sql("DROP PUBLICATION leasehold")
	l.followAdvice(l.mustLack("there is no publication leasehold"))
	l.mustPassCheck()

	l.sql("DROP PUBLICATION leasehold", "DROP OWNED BY leasehold", "DROP ROLE leasehold")
	l.followAdvice(l.mustLack("refuses the login"))
	l.mustPassCheck()
}

func checkBinlogSetup(l *sqlLab) {
	const revoke = "REVOKE ALL PRIVILEGES, GRANT OPTION FROM leasehold"
	l.sql(revoke, "GRANT SELECT ON kea.schema_version TO leasehold") // without any right, the server does not open the database
	settings := l.followAdvice(l.mustLack("lacks a right", "writes no binary log", "binlog_format is STATEMENT", "binlog_row_image is MINIMAL"))
	l.restart(append(l.db.Settings, settings...)...)
	l.mustPassCheck()

	l.sql("REVOKE REPLICATION SLAVE ON *.* FROM leasehold") // only the log itself needs this one
	l.followAdvice(l.mustLack("lacks a right"))
	l.sql(revoke)
	l.followAdvice(l.mustLack("lacks a right"))
	l.sql("DROP USER leasehold")
	l.followAdvice(l.mustLack("refuses the login"))
	l.mustPassCheck()
}

func sqlCheckCommits(l *sqlLab) {
	l = l.startServer("synchronous_commit=on")
	for _, of := range []string{"DATABASE kea", "ROLE kea"} {
		for _, value := range []string{"off", "on"} {
			l.sql("ALTER " + of + " SET synchronous_commit = " + value)
			warning, err := kea.CheckDatabase(l.t.Context(), l.config())
			if err != nil || strings.Contains(warning, "synchronous_commit") != (value == "off") {
				l.t.Errorf("%s for %s: the check returns %q, %v", value, of, warning, err)
			}
		}
	}
}

func sqlCheckSchema(l *sqlLab) {
	l = l.startServer()
	l.sql("REVOKE ALL ON SCHEMA public FROM PUBLIC")
	l.followAdvice(l.mustLack("in the schema public"))
	l.mustPassCheck()

	const option = "?search_path=dhcp"
	l.sql("ALTER SCHEMA public RENAME TO dhcp")
	if cures := strings.Join(l.mustLack("in the schema dhcp"), " "); !strings.Contains(cures, option) {
		l.t.Errorf("the advice is %q", cures)
	}
	config := l.config()
	config.Database.URL += option
	_, err := kea.CheckDatabase(l.t.Context(), config)
	errtest.Must(l.t, err)
}

func sqlCheckVersioning(l *sqlLab) {
	l = l.startServer()
	l.sql("ALTER TABLE lease6 ADD SYSTEM VERSIONING")
	l.followAdvice(l.mustLack("has system versioning"))
	l.mustPassCheck()
}

func sqlPassword(l *sqlLab) {
	const mark, password = "SECRET", "SECRET1 @SECRET2:SECRET3/SECRET4?SECRET5#SECRET6%zz&SECRET7=+\"é"
	l = l.startServer()
	l.sql(l.pick("ALTER ROLE leasehold PASSWORD", "SET NAMES utf8mb4; ALTER USER leasehold IDENTIFIED BY", "SET NAMES utf8mb4; ALTER USER leasehold IDENTIFIED BY") +
		" '" + password + "'")
	file := filepath.Join(l.t.TempDir(), "password")
	errtest.Must(l.t, os.WriteFile(file, []byte(password+"\n"), 0o600))
	with := func(password string) string { return strings.Replace(l.db.URL(), "@", ":"+password+"@", 1) }
	escaped := strings.ReplaceAll(url.QueryEscape(password), "+", "%20")
	closed := porttest.Reserve(l.t).String()
	for _, tc := range []struct {
		name    string
		config  kea.DatabaseConfig
		trouble string
	}{
		{"in a file", kea.DatabaseConfig{URL: l.db.URL(), PasswordFile: file}, ""},
		{"in the URL", kea.DatabaseConfig{URL: with(password)}, ""},
		{"escaped", kea.DatabaseConfig{URL: with(escaped)}, ""},
		{"as an option", kea.DatabaseConfig{URL: l.db.URL() + "?password=" + escaped}, ""},
		{"wrong", kea.DatabaseConfig{URL: with(password + mark)}, "refuses the login"},
		{"for another database", kea.DatabaseConfig{URL: with(password) + "2"}, "kea2"},
		{"for a closed port", kea.DatabaseConfig{URL: strings.Replace(with(password), l.db.Address.String(), closed, 1)}, "connection refused"},
	} {
		config := kea.ServerConfig{Database: tc.config}
		_, err := kea.CheckDatabase(l.t.Context(), config)
		if (err == nil) != (tc.trouble == "") {
			l.t.Fatalf("password %s: the check returns %v", tc.name, err)
		}
		a := l.launch(config, newSQLSink())
		if tc.trouble == "" {
			a.mustProve()
		} else {
			a.mustRefuse(tc.trouble)
		}
		condition := a.Condition()
		a.stop()
		if all := fmt.Sprintf("%v\n%+v\n%s", err, condition, &a.log); strings.Contains(all, mark) || a.log.String() == "" {
			l.t.Errorf("password %s: want a log, and no part of the password, in:\n%s", tc.name, all)
		}
	}
}

func sqlTLS(l *sqlLab) {
	authority := catest.New(l.t)
	l = l.startServer(l.pick("ssl=off", "skip-ssl", "tls-version="))
	config := l.config()
	config.Database.CA = authority.CA
	plain := l.launch(config, newSQLSink())
	plain.mustRefuse("TLS")
	plain.stop()

	certificate, key := authority.Issue("server", time.Hour, "127.0.0.1")
	if out, err := exec.Command("install", "--owner=nobody", "--mode=600", certificate, key, l.db.Dir).CombinedOutput(); err != nil {
		l.t.Fatalf("%v: %s", err, out)
	}
	certificate, key = filepath.Join(l.db.Dir, filepath.Base(certificate)), filepath.Join(l.db.Dir, filepath.Base(key))
	if l.isPostgres() { // from now on, the server takes no connection of the agent without TLS
		rules := "local all all trust\nhostssl all,replication all all scram-sha-256\n"
		errtest.Must(l.t, os.WriteFile(filepath.Join(l.db.Dir, "data", "pg_hba.conf"), []byte(rules), 0o600))
		l.restart("ssl=on", "ssl_cert_file="+certificate, "ssl_key_file="+key)
	} else {
		l.sql("ALTER USER leasehold REQUIRE SSL")
		l.restart("ssl-cert="+certificate, "ssl-key="+key)
	}
	a, r := l.launch(config, newSQLSink()), l.lease(1)
	a.mustProve()
	l.sql(l.insert(r))
	a.mustProve(r)
	a.mustKeepSession()

	otherCA, otherName := config, config
	otherCA.Database.CA, otherName.Database.ServerName = catest.New(l.t).CA, "db.example.org"
	l.launch(otherCA, newSQLSink()).mustRefuse("unknown authority")
	l.launch(otherName, newSQLSink()).mustRefuse("db.example.org")
}
