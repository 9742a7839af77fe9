// Package survey asks members for their status, their terms and their clocks. It checks that the node which answers is the one that was meant:
// another may have taken its address.
package survey
