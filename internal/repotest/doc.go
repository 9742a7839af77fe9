// Package repotest holds the tests of the repository as a whole. They check the import rules between packages. They also check that
// documents refer only to things that exist, that each RFC requirement has a test, and that the Go programs of the last release's
// manual still compile.
package repotest
