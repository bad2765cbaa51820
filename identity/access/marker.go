package access

import (
	"crypto/rand"
	"slices"

	"holdfast/proto/metapb"
)

const tableTagLen = 8

// tableTags is the value of the change marker. A table's revision does not identify its content,
// because a restored memory snapshot can reuse a revision within one term. Its tag does.
type tableTags [numTables][tableTagLen]byte

// parseTableTags returns the tags in a listing of changesCollection. They are zero if there is no
// marker, or if an older release wrote it.
func parseTableTags(a *metapb.Answer) (tags tableTags) {
	if len(a.Documents) > 0 && len(a.Documents[0].Value) >= numTables*tableTagLen {
		for t := range tags {
			copy(tags[t][:], a.Documents[0].Value[t*tableTagLen:])
		}
	}
	return tags
}

// renewed returns the tags after the changes. It also replaces the tags that are zero.
func (tags tableTags) renewed(changes []*metapb.DocumentChange) tableTags {
	for t := range tags {
		if tags[t] == [tableTagLen]byte{} || slices.ContainsFunc(changes, func(c *metapb.DocumentChange) bool { return c.Collection == collections[t] }) {
			_, _ = rand.Read(tags[t][:]) // never fails
		}
	}
	return tags
}

// marker returns the change that stores the tags.
func (tags tableTags) marker() *metapb.DocumentChange {
	c := &metapb.DocumentChange{Collection: changesCollection, Name: changesName}
	for _, tag := range tags {
		c.Value = append(c.Value, tag[:]...)
	}
	return c
}
