package object

import (
	"context"
	"encoding/hex"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"golang.org/x/sync/errgroup"

	"holdfast/bucket/customerkey"
	"holdfast/bucket/replication"
	"holdfast/internal/kind"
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
	// Checkpoint requests a customerkey.Checkpoint, which costs one command per metadata group.
	Checkpoint bool
	// Backups requests the customerkey.BackupPage at BackupMarker instead of a listing.
	Backups      bool
	BackupMarker string
}

// ListKeyUsage returns a page of SSE-C versions or uploads and reports which key each one uses. It
// reads only metadata. A page can be empty even though more pages follow.
func (e *Engine) ListKeyUsage(ctx context.Context, r KeyUsageRequest) (page customerkey.UsagePage, err error) {
	// A group leader that runs an older release would not return envelopes.
	if err := e.catalog.requireLevelForKeys(ctx, release.RegisteredKeys); err != nil {
		return page, err
	}
	if r.Checkpoint {
		e.catalog.invalidate(r.Bucket)
	}
	b, err := e.catalog.lookupBucket(ctx, r.Bucket)
	if err != nil {
		return page, err
	}
	if page, err = newUsagePage(&b, &r); err != nil {
		return page, err
	}
	if r.Checkpoint {
		err := e.fenceKeyWrites(ctx, b)
		if err != nil && !kind.Is(err, kind.InvalidRequest) { // InvalidRequest: the upgrade is unfinished
			return page, err
		}
		page.Checkpoint = &customerkey.Checkpoint{Revision: fmt.Sprintf("%d.%d", b.Created.UnixMilli(), b.Revision), Fenced: err == nil}
	}
	if r.Backups {
		page.Backups, err = e.tryKeyOnBackups(ctx, b, &r)
	} else {
		err = e.fillUsagePage(ctx, b, &r, &page)
	}
	return page, err
}

// tryKeyOnBackups tries r.Key on a page of the envelopes in the metadata backups. The time of a backup
// cannot show whether it needs a key, because an overwrite or a deletion leaves no record.
func (e *Engine) tryKeyOnBackups(ctx context.Context, b bucketRecord, r *KeyUsageRequest) (page *customerkey.BackupPage, err error) {
	page = &customerkey.BackupPage{}
	if e.cfg.ScanBackups == nil {
		return page, nil
	}
	page.Next, err = e.cfg.ScanBackups(ctx, b.id, r.BackupMarker, func(a *metapb.Answer) {
		for _, old := range a.Buckets {
			page.Recreated = page.Recreated || old.Name == b.Name && !slices.Equal(old.Id, b.id[:])
			if old.Owner == b.Owner && !page.DeletedBuckets {
				current, err := e.catalog.lookupBucket(ctx, old.Name)
				page.DeletedBuckets = err != nil || !slices.Equal(old.Id, current.id[:])
			}
		}
		for _, en := range a.Entries {
			if !page.NeedsKey && strings.HasPrefix(en.Key, r.Prefix) {
				use := e.describeKeyUse(ctx, target{bucket: b.id, bucketName: b.Name, key: en.Key}, en, r)
				page.NeedsKey = use.OpensWithKey || use.Untested != ""
			}
		}
	})
	if failure, ok := errors.AsType[*kind.Error](err); ok && failure.Kind == kind.Unavailable {
		page.Unchecked, err = failure.Message, nil
	}
	return page, err
}

// checkKeyNameUnused returns kind.InvalidRequest if a version or an upload records the given key
// name. The key must be retired in b.
func (e *Engine) checkKeyNameUnused(ctx context.Context, b bucketRecord, name string) error {
	if err := e.fenceKeyWrites(ctx, b); err != nil {
		return err
	}
	for _, uploads := range []bool{true, false} { // in this order, because an upload can become a version
		for r := (KeyUsageRequest{Bucket: b.Name, Limit: MaxListKeys, Uploads: uploads}); ; {
			var page customerkey.UsagePage
			if err := e.fillUsagePage(ctx, b, &r, &page); err != nil {
				return err
			}
			if slices.ContainsFunc(page.Uses, func(u customerkey.Use) bool { return u.KeyName == name }) {
				return kind.New(kind.InvalidRequest, "The key %q cannot be removed because versions or incomplete uploads use it. To count them, run: holdfast key usage", name)
			}
			if r.KeyAfter, r.IDAfter = page.NextKey, page.NextID; r.KeyAfter == "" {
				break
			}
		}
	}
	return nil
}

// fillUsagePage adds the entries and the markers to page.
func (e *Engine) fillUsagePage(ctx context.Context, b bucketRecord, r *KeyUsageRequest, page *customerkey.UsagePage) error {
	entries, more, err := e.listEnvelopes(ctx, b, r)
	if err != nil {
		return err
	}
	var remote []int // indexes in page.Uses
	for _, en := range entries {
		switch c := en.Current; {
		case c.GetDeleteMarker():
		case c.GetSealed() && !c.Managed, isSSEC(en.Upload.GetEnvelope()):
			if c.GetAway() && (r.Key != nil || r.SourceKey != nil) {
				remote = append(remote, len(page.Uses))
			}
			page.Uses = append(page.Uses, e.describeKeyUse(ctx, target{bucket: b.id, bucketName: b.Name, key: en.Key}, en, r))
		case !r.Uploads:
			page.Skipped++
		}
	}
	var probes errgroup.Group
	probes.SetLimit(maxConcurrentKeyProbes)
	for _, i := range remote {
		probes.Go(func() error {
			e.tryKeysAtSource(ctx, r, &page.Uses[i])
			return ctx.Err()
		})
	}
	if more {
		last := entries[len(entries)-1]
		page.NextKey, page.NextID = last.Key, hex.EncodeToString(last.Upload.GetUploadId())
		if !r.Uploads {
			page.NextID = versionMarker(last)
		}
	}
	return probes.Wait()
}

// maxConcurrentKeyProbes is the number of versions whose files on a source's drives are read
// concurrently for one page.
const maxConcurrentKeyProbes = 16

// tryKeysAtSource tests the keys of r on a version that has no envelope yet. It leaves use untested
// unless the version can be read from a source's drives.
func (e *Engine) tryKeysAtSource(ctx context.Context, r *KeyUsageRequest, use *customerkey.Use) {
	var opens [2]bool
	for i, key := range []*seal.CustomerKey{r.Key, r.SourceKey} {
		if key == nil {
			continue
		}
		switch info, err := e.probeSourceDrives(ctx, r.Bucket, use.Key, use.VersionID, key); {
		case kind.Is(err, kind.SSECWrongKey):
		case err != nil || info == nil:
			return
		default:
			opens[i] = true
		}
	}
	use.OpensWithKey, use.OpensWithSourceKey, use.Untested = opens[0], opens[1], ""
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
	if env.RewrappedMs >= minRotationMs {
		use.Rotated, use.RotationStatus = time.UnixMilli(env.RewrappedMs).UTC(), rotationStatus(en.Details)
	}
	var err error
	if use.OpensWithKey, err = e.opensEnvelope(ctx, t, env, version, r.Key); err == nil {
		use.OpensWithSourceKey, err = e.opensEnvelope(ctx, t, env, version, r.SourceKey)
	}
	if err != nil {
		use.Untested = "its envelope cannot be read: " + err.Error()
	}
	return use
}

// minRotationMs separates the two meanings of an envelope's RewrappedMs. A change of the key sets it
// to the current time, whereas recording the key's name only increments it.
const minRotationMs = 1 << 32

// rotationStatus returns customerkey.Use.RotationStatus for the rotated version m. A version that
// failed because a target accepts no SSE-C objects has no replica there, but may have one elsewhere.
// An error without a status means that no rule covers one of the replicas.
func rotationStatus(m *metapb.Manifest) string {
	outdated := false
	for _, state := range m.GetDeliveries() {
		outdated = outdated || state != metapb.Delivery_CURRENT
	}
	switch status := m.GetReplication(); {
	case status == replication.Pending:
		return status
	case strings.HasPrefix(m.GetReplicationError(), "SrcObjectNotEligible") && !outdated:
		return ""
	case status == replication.Failed, status == "" && m.GetReplicationError() != "":
		return replication.Failed
	default:
		return ""
	}
}
