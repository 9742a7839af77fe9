// Package contract declares what nodes tell each other, and the errors that they return. All parts of a node need these names, so they are
// declared below the parts. Package cluster releases most of them as aliases: what was released cannot change here either.
package contract
