package bootstrap

import (
	"context"
	"crypto/sha256"
	"fmt"
	"slices"

	"holdfast/internal/kind"
	"holdfast/internal/release"
	"holdfast/meta"
	"holdfast/meta/documents"
	"holdfast/proto/metapb"
)

const (
	// legacyLevel is the protocol level of a cluster that runs release 0.2.0, or has not finished
	// the upgrade from it. A new cluster skips this level.
	legacyLevel = release.Outbox
	// legacyCollection holds a legacyRecord for each node that had a bootstrap file at legacyLevel.
	legacyCollection = "bootstrap"
)

// legacyRecord identifies the bootstrap file that a node had when it was upgraded from 0.2.0.
type legacyRecord struct {
	Node   string `json:"node"`
	SHA256 string `json:"sha256"`
}

// isLegacy reports whether text is an unedited bootstrap file from release 0.2.0. The format has no
// version field, so each node records the first file that it reads during the upgrade from that
// release. A match with any node's record counts, so that a replacement node can use the same file.
func (a *Applier) isLegacy(ctx context.Context, text string) (bool, error) {
	records, err := documents.Read[legacyRecord](ctx, a.Metadata, legacyCollection)
	if err != nil {
		return false, err
	}
	own := legacyRecord{Node: a.Node.String(), SHA256: fmt.Sprintf("%x", sha256.Sum256([]byte(text)))}
	known := slices.ContainsFunc(records, func(r legacyRecord) bool { return r.SHA256 == own.SHA256 })
	if slices.ContainsFunc(records, func(r legacyRecord) bool { return r.Node == own.Node }) {
		return known, nil
	}
	res, err := a.Metadata.Query(ctx, meta.SystemGroup, &metapb.Query{Op: &metapb.Query_GetCluster{GetCluster: &metapb.GetCluster{}}})
	if err != nil && !kind.Is(err, kind.NotFound) {
		return false, err
	}
	if release.Level(res.GetCluster().GetLevel()) != legacyLevel {
		return known, nil
	}
	return true, documents.Put(ctx, a.Metadata, legacyCollection, own.Node, own)
}

// dropEmptySettings removes the settings that would turn a feature off. In release 0.2.0, such
// values left the bucket unchanged.
func (b *Bucket) dropEmptySettings() {
	if b.Versioning != nil && !*b.Versioning {
		b.Versioning = nil
	}
	if b.Quota != nil && *b.Quota == 0 {
		b.Quota = nil
	}
	if len(b.Tags) == 0 {
		b.Tags = nil
	}
	if len(b.Expire) == 0 {
		b.Expire = nil
	}
}
