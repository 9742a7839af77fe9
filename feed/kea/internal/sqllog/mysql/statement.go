package mysql

import (
	"regexp"
	"slices"
	"strings"
	"unicode"

	"github.com/leasehold/leasehold/feed/kea/internal/sqllog"
)

// comments matches the comments of a statement, but not those that the server executes.
var comments = regexp.MustCompile(`(?s)/\*[^!M].*?\*/|(?:^|\s)(?:-- |#)[^\n]*|/\*M?!\d*`)

// splitWords returns the keywords and names of a statement, in lower case.
func splitWords(statement string) []string {
	return strings.FieldsFunc(strings.ToLower(statement), func(r rune) bool { return r != '_' && r != '$' && !unicode.IsLetter(r) && !unicode.IsDigit(r) })
}

// handleStatement handles a statement in the log. It returns an error if the statement may have changed the table: the log does not say which rows.
// schema is the statement's default database. No error has more of the statement than its first word, because it may have a password.
func (f *follower) handleStatement(schema, statement string) error {
	if statement == "BEGIN" {
		return nil
	}
	verb := ""
	if words := splitWords(comments.ReplaceAllString(statement, " ")); len(words) > 0 {
		verb = words[0]
	}
	words, table := splitWords(statement), f.of.table.Name
	inDatabase := f.of.isDatabase(schema) || hasWords(words, splitWords(f.of.login.Database))
	switch verb {
	case "commit":
		return f.commit()
	case "begin", "savepoint", "release", "xa", "grant", "revoke", "analyze", "flush":
	case "rollback":
		if f.open {
			return &sqllog.DoubtError{Reason: "a transaction has taken back changes of " + table + " that are in the binary log"}
		}
	case "insert", "update", "delete", "replace", "load", "select", "with", "do": // also another table may have a trigger
		if inDatabase {
			return &sqllog.DoubtError{Recurs: true, Reason: "the binary log has a statement (" + strings.ToUpper(verb) + ") instead of its rows: a connection " +
				"does not use binlog_format = ROW (tools such as pt-table-checksum do that: let them leave out Kea's database. " +
				"Otherwise restart Kea, and all else that writes to its database: a connection keeps the format that it began with)"}
		}
	default:
		if inDatabase && (slices.Contains(words, table) || slices.Contains(words, "database") || slices.Contains(words, "schema")) {
			return &sqllog.DoubtError{Reason: "the table " + table + " may have been emptied, altered or replaced (" + strings.ToUpper(verb) + ")"}
		}
	}
	return nil
}

// hasWords reports whether words has the given ones in a row.
func hasWords(words, row []string) bool {
	return strings.Contains(" "+strings.Join(words, " ")+" ", " "+strings.Join(row, " ")+" ")
}

// isDatabase reports whether a name in the log is that of Kea's database.
func (c *Conn) isDatabase(name string) bool {
	return name == c.login.Database || c.first.ignoresCase && strings.EqualFold(name, c.login.Database)
}
