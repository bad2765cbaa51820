// Package nodetest provides test support for drives and their callers: an in-memory drive with
// fault injection, and the conformance suite that every node.Drive must pass.
package nodetest
