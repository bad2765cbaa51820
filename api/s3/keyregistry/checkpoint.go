package keyregistry

import (
	"context"
	"slices"

	"holdfast/bucket/customerkey"
	"holdfast/exchange/importer"
	"holdfast/identity/access"
	"holdfast/object"
)

// The functions in this file report how an SSE-C key can still be needed, although no version in a
// listing uses it. "holdfast key usage" checks their results before a key is destroyed.

// completeCheckpoint sets the fields of p that the engine cannot determine.
func (k *Registry) completeCheckpoint(ctx context.Context, b *object.BucketInfo, p *customerkey.Checkpoint) error {
	if k.LastMetadataBackup != nil {
		p.MetadataBackup = k.LastMetadataBackup(ctx)
	}
	if k.Sources == nil {
		return nil
	}
	sources, err := k.Sources(ctx)
	p.ReceivesReplicas = slices.ContainsFunc(sources, func(s *access.Source) bool { return s.CanReplicateTo(b.Name, b.Owner) })
	return err
}

// isImportUnfinished reports whether an import is filling b, or will do so.
func (k *Registry) isImportUnfinished(ctx context.Context, b *object.BucketInfo) (bool, error) {
	_, started := b.Documents[importer.Setting]
	buckets, err := k.importingBuckets(ctx)
	return started || slices.Contains(buckets, b.Name), err
}

func (k *Registry) importingBuckets(ctx context.Context) ([]string, error) {
	if k.ImportingBuckets == nil {
		return nil, nil
	}
	return k.ImportingBuckets(ctx)
}

// UnlistedBuckets returns the value of customerkey.HeaderUnlisted for a response to ListBuckets.
// The caller sets filtered if the listing omits buckets that the client cannot access.
func (k *Registry) UnlistedBuckets(ctx context.Context, filtered bool) (string, error) {
	if filtered {
		return customerkey.UnlistedDenied, nil
	}
	buckets, err := k.importingBuckets(ctx)
	if len(buckets) > 0 {
		return customerkey.UnlistedImporting, err
	}
	return customerkey.UnlistedNone, err
}
