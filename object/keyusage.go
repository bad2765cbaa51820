package object

import (
	"context"
	"encoding/hex"

	"holdfast/bucket/customerkey"
	"holdfast/internal/release"
	"holdfast/proto/metapb"
	"holdfast/seal"
)

// KeyUsageRequest selects a page of ListKeyUsage.
type KeyUsageRequest struct {
	Bucket, Prefix    string
	KeyAfter, IDAfter string // NextKey and NextID of the previous page
	Limit             int    // at least 1
	Uploads           bool   // list incomplete uploads instead of versions
	// Key and SourceKey, if not nil, are tested against each envelope to see if they unwrap it.
	Key, SourceKey *seal.CustomerKey
}

// ListKeyUsage returns a page of SSE-C versions or uploads and reports which key each one uses. It
// reads only metadata. A page can be empty even though more pages follow.
func (e *Engine) ListKeyUsage(ctx context.Context, r KeyUsageRequest) (page customerkey.UsagePage, err error) {
	// A group leader that runs an older release would not return envelopes.
	if err := e.requireLevelForKeys(ctx, release.RegisteredKeys); err != nil {
		return page, err
	}
	b, err := e.lookupBucket(ctx, r.Bucket)
	if err != nil {
		return page, err
	}
	if page, err = newUsagePage(&b, &r); err != nil {
		return page, err
	}
	entries, more, err := e.listEnvelopes(ctx, b, &r)
	if err != nil {
		return page, err
	}
	for _, en := range entries {
		switch c := en.Current; {
		case c.GetDeleteMarker():
		case c.GetSealed() && !c.Managed, isSSEC(en.Upload.GetEnvelope()):
			page.Uses = append(page.Uses, e.describeKeyUse(ctx, target{bucket: b.id, bucketName: b.Name, key: en.Key}, en, &r))
		case !r.Uploads:
			page.Skipped++
		}
	}
	if more {
		last := entries[len(entries)-1]
		page.NextKey, page.NextID = last.Key, hex.EncodeToString(last.Upload.GetUploadId())
		if !r.Uploads {
			page.NextID = versionMarker(last)
		}
	}
	return page, nil
}

func newUsagePage(b *bucketRecord, r *KeyUsageRequest) (page customerkey.UsagePage, err error) {
	registry, err := customerkey.Decode(b.Documents[DocumentCustomerKeys])
	if err != nil {
		return page, err
	}
	page.Registry, page.Uses = registry.List, []customerkey.Use{}
	if page.KeyName, err = registeredName(registry, r.Key); err == nil {
		page.SourceKeyName, err = registeredName(registry, r.SourceKey)
	}
	return page, err
}

func (e *Engine) listEnvelopes(ctx context.Context, b bucketRecord, r *KeyUsageRequest) (entries []*metapb.Entry, more bool, err error) {
	if r.Uploads {
		return e.listUploadEntries(ctx, b, ListUploadsRequest{Prefix: r.Prefix, KeyAfter: r.KeyAfter, UploadAfter: r.IDAfter, Limit: r.Limit})
	}
	return e.listVersionEntries(ctx, b, ListVersionsRequest{Bucket: r.Bucket, Prefix: r.Prefix, KeyAfter: r.KeyAfter, VersionAfter: r.IDAfter, Limit: r.Limit}, true)
}

func (e *Engine) describeKeyUse(ctx context.Context, t target, en *metapb.Entry, r *KeyUsageRequest) customerkey.Use {
	use := customerkey.Use{Key: en.Key}
	env, version := en.Details.GetEnvelope(), en.Current.GetVersionId()
	if u := en.Upload; u != nil {
		env, version, use.UploadID = u.Envelope, u.VersionId, hex.EncodeToString(u.UploadId)
	} else {
		use.VersionID, use.Size = newVersionEntry(en).VersionID, int64(en.Current.Size)
	}
	if env == nil {
		use.Untested = "its data has not been imported yet"
		return use
	}
	use.KeyName, use.Claimed = env.KeyName, env.KeyNameClaimed
	var err error
	if use.OpensWithKey, err = e.opensEnvelope(ctx, t, env, version, r.Key); err == nil {
		use.OpensWithSourceKey, err = e.opensEnvelope(ctx, t, env, version, r.SourceKey)
	}
	if err != nil {
		use.Untested = "its envelope cannot be read: " + err.Error()
	}
	return use
}
