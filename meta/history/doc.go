// Package history identifies the entries of a metadata group.
package history
