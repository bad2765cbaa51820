// Package stock populates a cluster with object versions of every kind, and records the expected
// content, metadata, tags and locks of each.
package stock
