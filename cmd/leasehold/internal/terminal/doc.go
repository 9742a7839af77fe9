// Package terminal formats text for people. It quotes what others have written, so that a terminal shows it and does not obey it.
package terminal
