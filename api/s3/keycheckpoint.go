package s3

import (
	"slices"

	"holdfast/bucket/customerkey"
	"holdfast/exchange/importer"
	"holdfast/identity/access"
)

// The functions in this file report how an SSE-C key can still be needed, although no version in a
// listing uses it. "holdfast key usage" checks their results before a key is destroyed.

// completeCheckpoint sets the fields of p that the engine cannot determine.
func (c *call) completeCheckpoint(p *customerkey.Checkpoint) error {
	if c.s.cfg.LastMetadataBackup != nil {
		p.MetadataBackup = c.s.cfg.LastMetadataBackup(c.ctx)
	}
	b, err := c.bucketInfo()
	if err != nil || c.s.cfg.Sources == nil {
		return err
	}
	sources, err := c.s.cfg.Sources.Sources(c.ctx)
	p.ReceivesReplicas = slices.ContainsFunc(sources, func(s *access.Source) bool { return s.CanReplicateTo(b.Name, b.Owner) })
	return err
}

// isImportUnfinished reports whether an import is filling the request's bucket, or will do so.
func (c *call) isImportUnfinished() (bool, error) {
	b, err := c.bucketInfo()
	if err != nil {
		return false, err
	}
	_, started := b.Documents[importer.Setting]
	buckets, err := c.importingBuckets()
	return started || slices.Contains(buckets, b.Name), err
}

func (c *call) importingBuckets() ([]string, error) {
	if c.s.cfg.ImportingBuckets == nil {
		return nil, nil
	}
	return c.s.cfg.ImportingBuckets(c.ctx)
}

// setUnlistedBucketsHeader sets customerkey.HeaderUnlisted in the response to ListBuckets, if the
// request has that header.
func (c *call) setUnlistedBucketsHeader(h *headers) error {
	if c.header(customerkey.HeaderUnlisted) == "" || c.sourceCluster != nil {
		return nil
	}
	if c.bucketFilter != nil {
		h.set(customerkey.HeaderUnlisted, customerkey.UnlistedDenied)
		return nil
	}
	buckets, err := c.importingBuckets()
	value := customerkey.UnlistedNone
	if len(buckets) > 0 {
		value = customerkey.UnlistedImporting
	}
	h.set(customerkey.HeaderUnlisted, value)
	return err
}
