// Package repotest has the tests of the repository as a whole: which package may import which, that files and functions stay of a size that can
// be read, that documents name what exists, that each requirement of the RFCs has its test, and that all released Go names are still there.
package repotest
