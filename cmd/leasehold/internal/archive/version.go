package archive

import (
	_ "embed"
	"fmt"
	"strings"
)

const (
	applicationID = 0x4c484152 // "LHAR"
	version       = 2
)

//go:embed schema.sql
var schema string

// Version 1 has no proof of single leases, and no scopes. Its rows stay as they are. The archive then reads all leases, to learn which are in doubt.
const (
	fromVersion1 = `ALTER TABLE leases ADD unseen TEXT;
		ALTER TABLE sources ADD seen_from_ms INTEGER NOT NULL DEFAULT 0;
		ALTER TABLE sources ADD seen_ms INTEGER NOT NULL DEFAULT 0;
		UPDATE archive SET position = '0';`
	viewsOfVersion1 = `CREATE TEMP VIEW leases AS SELECT *, NULL AS unseen FROM main.leases;
		CREATE TEMP VIEW sources AS SELECT *, 0 AS seen_from_ms, 0 AS seen_ms FROM main.sources;
		CREATE TEMP VIEW scopes AS SELECT '' AS source, x'' AS first, x'' AS last, 0 AS from_ms, NULL AS until_ms`
)

// prepareToWrite makes the tables of an empty file, or brings them to the present version.
func (d *database) prepareToWrite() {
	setVersion := fmt.Sprintf("PRAGMA application_id = %d; PRAGMA user_version = %d", applicationID, version)
	if !d.scanOne([]any{new(int)}, "SELECT 1 FROM sqlite_schema") {
		d.exec(schema + setVersion)
	}
	if d.checkFile() == 1 {
		d.exec(fromVersion1 + schema[strings.Index(schema, "CREATE TABLE scopes"):] + setVersion)
	}
}

// prepareToRead lets an older file look like one of the present version, without changing it.
func (d *database) prepareToRead() {
	if d.checkFile() == 1 {
		d.exec(viewsOfVersion1)
	}
}

// checkFile returns the version of the file's tables. It sets d.err if the file belongs to another program, is too new, or has a damaged table
// of gaps.
func (d *database) checkFile() (have int) {
	var application int
	switch d.scanOne([]any{&application, &have}, "SELECT * FROM pragma_application_id, pragma_user_version"); {
	case d.err != nil:
	case application != applicationID || have < 1:
		d.err = errDamaged
	case have > version:
		d.err = fmt.Errorf("its tables have version %d, and this program knows version %d: use a newer one", have, version)
	case !d.scanOne([]any{new(int)}, "SELECT 1 FROM pragma_integrity_check('gaps') WHERE integrity_check = 'ok'") && d.err == nil:
		d.err = errDamaged
	}
	return have
}
