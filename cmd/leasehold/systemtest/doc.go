// Package systemtest holds the end-to-end tests of the behaviour that operators and relays rely on. The tests build the program, run clusters,
// agents and commands as processes, inject failures, and compare the answers. Some tests run each node in a separate network namespace, which
// needs root. Other tests run the commands from a page of the manual (docs/), exactly as written.
package systemtest
