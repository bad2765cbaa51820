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

// reportImports sets page.Importing and page.MinIOFiles for the bucket b.
func (k *Registry) reportImports(ctx context.Context, b *object.BucketInfo, page *customerkey.UsagePage) error {
	_, started := b.Documents[importer.Setting]
	importing, withFiles, err := k.importedBuckets(ctx)
	page.MinIOFiles = slices.Contains(withFiles, b.Name)
	page.Importing = started || slices.Contains(importing, b.Name) || page.MinIOFiles && page.Checkpoint != nil
	return err
}

// importedBuckets returns the results of ImportingBuckets and MinIOBuckets.
func (k *Registry) importedBuckets(ctx context.Context) (importing, withFiles []string, err error) {
	if k.ImportingBuckets != nil {
		importing, err = k.ImportingBuckets(ctx)
	}
	if k.MinIOBuckets != nil && err == nil {
		withFiles, err = k.MinIOBuckets(ctx)
	}
	return importing, withFiles, err
}

// UnlistedBuckets returns the value of customerkey.HeaderUnlisted for a response to ListBuckets.
// The caller sets filtered if the listing omits buckets that the client cannot access.
func (k *Registry) UnlistedBuckets(ctx context.Context, filtered bool) (string, error) {
	if filtered {
		return customerkey.UnlistedDenied, nil
	}
	importing, withFiles, err := k.importedBuckets(ctx)
	switch {
	case len(importing) > 0:
		return customerkey.UnlistedImporting, err
	case len(withFiles) > 0:
		return customerkey.UnlistedMinIO, err
	}
	return customerkey.UnlistedNone, err
}
