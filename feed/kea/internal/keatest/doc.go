// Package keatest has what the tests of package kea and of its parts share: real and played Keas, recorded samples, made-up lease files, sinks,
// and Servers that run (Rig) or that a test leads step by step (Hand).
package keatest
