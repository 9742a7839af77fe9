// Package table finds, adds, edits, drops and walks entries. It keeps the indexes and the counts in step with them, and numbers the changes. It
// decides nothing about leases.
//
// Writers name an entry by a record.EntryKey or a Handle, and never see a page. The table must not change during a walk: collect keys, and
// change the entries afterwards.
package table
