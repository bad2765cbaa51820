package importer

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"slices"

	"holdfast/exchange/client"
	"holdfast/internal/id"
	"holdfast/internal/kind"
	"holdfast/object"
)

// Engine stores the imported objects. It is implemented by *object.Engine.
type Engine interface {
	Adopt(ctx context.Context, a *object.Adoption) error
	AdoptStub(ctx context.Context, a *object.Adoption) error
	ReadBack(ctx context.Context, bucket, key string, version id.Version, part func(number int) io.Writer) error
	FillData(ctx context.Context, a *object.Adoption) error
	LookupRemoteVersion(ctx context.Context, bucket, key string, version id.Version) (*object.RemoteVersion, error)
	FollowRotation(ctx context.Context, a *object.Adoption) error
	SupportsRemoteVersions() bool
	SupportsCiphertext() bool
	RecordsWriters() bool
	Delete(ctx context.Context, r object.DeleteRequest) (object.DeleteResult, error)
	Stat(ctx context.Context, bucket, key, version string) (object.Info, error)
	Update(ctx context.Context, r object.UpdateRequest) (object.Info, error)
	ListVersions(ctx context.Context, r object.ListVersionsRequest) (object.VersionsPage, error)
	HeadBucket(ctx context.Context, name string) (object.BucketInfo, error)
	UpdateBucket(ctx context.Context, name string, c object.BucketChange) (object.BucketInfo, error)
	SetQuota(ctx context.Context, bucket string, bytes int64) error
	Usage(ctx context.Context, bucket string) (object.Usage, error)
	ListUploads(ctx context.Context, r object.ListUploadsRequest) (object.UploadsPage, error)
	AbortUpload(ctx context.Context, bucket, key, uploadID string) error
}

// keyResult is the result of synchronizing one key.
type keyResult struct {
	versions, bytes int64 // copied in this pass
	removed         int64 // versions deleted because the source no longer has them
	customer        int64 // SSE-C versions that exist locally only as stubs
	updated         int64 // versions whose tags, locks or SSE-C key were updated
	missing         int64 // versions that are missing locally and will not be copied
	interrupted     bool  // err is not specific to the key, so the pass must stop
	sourceOnly      bool  // see Pass.SourceOnly
	err             error // first error; it blocks newer versions unless the switch is forced
}

// copier copies the keys of a bucket.
type copier struct {
	from     *remote
	to       Engine
	bucket   string
	source   string                                       // name of the source
	throttle func(ctx context.Context, bytes int64) error // enforces the job's rate limit
	verify   bool                                         // also compare metadata, tags and locks
	// verifyOnly causes versions to be compared but not copied. It is set when clients can already
	// write to the bucket.
	verifyOnly bool
	// deferLargeObjects causes large objects to be imported without their data, which is copied
	// later. It is set while clients are waiting for the switch to this cluster to complete.
	deferLargeObjects bool
	force             bool // see skipIfForced
	objectLock        bool // the bucket has object lock enabled
	ciphertext        ciphertextSupport
	rangeVersions     int // see Config.RangeVersions
}

// syncKey makes the local versions of a key match the source. The local argument lists the existing
// local versions, oldest first.
func (c *copier) syncKey(ctx context.Context, history keyHistory, local []object.VersionEntry) (result keyResult) {
	if history.err != nil && len(local) > 0 && !c.force {
		return keyResult{err: history.err}
	}
	err := c.syncVersions(ctx, history, local, &result)
	result.err = cmp.Or(history.err, err, result.err)
	return result
}

func (c *copier) syncVersions(ctx context.Context, history keyHistory, local []object.VersionEntry, result *keyResult) error {
	err := c.skipIfForced(ctx, c.matchSealedNullVersion(ctx, history, local), result)
	switch {
	case err != nil:
	case c.verify:
		err = c.verifyKey(ctx, history, local, result)
	case c.deferLargeObjects: // the last chance: clients may already have destroyed the old key
		err = c.followRotations(ctx, history, local, result)
	}
	if err != nil || c.verifyOnly {
		return err
	}
	listed := sourcePositions(history.versions)
	if local, err = c.pruneVersions(ctx, history, listed, local, result); err != nil {
		return err
	}
	var after id.Version
	next, imported := 0, localPositions(local)
	for _, e := range local {
		after, next = e.Identity, max(next, 1+listed.find(e.Identity))
		if history.err != nil && listed.find(e.Identity) < 0 { // an older version must not become the latest
			for next < len(history.versions) && history.versions[next].Modified.UnixMilli() <= e.Modified.UnixMilli() {
				next++
			}
		}
	}
	for i := range history.versions {
		v := &history.versions[i]
		if at := imported.find(v.ID); at >= 0 && i < next {
			err = c.syncExistingVersion(ctx, v, &local[at], result)
		} else if i < next {
			err = fmt.Errorf("source version %s not found in the local bucket", v.Name)
		} else if err = c.copyWithRetries(ctx, v, after, result); err == nil {
			after = v.ID
			result.versions++
		}
		if err := c.skipIfForced(ctx, err, result); err != nil {
			return err
		}
	}
	return nil
}

// skipIfForced records the outcome of one version in result. It returns err if the work on the key
// must stop. A forced switch continues, because no later pass would copy the key's other versions.
func (c *copier) skipIfForced(ctx context.Context, err error, result *keyResult) error {
	if err == nil {
		return nil
	}
	if result.interrupted = c.from.isInterruption(ctx, err) || c.force && isTemporary(err); result.interrupted || !c.force {
		return err
	}
	result.err = cmp.Or(result.err, err)
	return nil
}

// isTemporary reports whether err is an outage or a lack of space in this cluster. Such an error is no
// reason to omit a version or a setting.
func isTemporary(err error) bool {
	switch kind.Of(err) {
	case kind.Unavailable, kind.NotLeader, kind.Timeout, kind.Full:
		return true
	}
	return false
}

// maxForcedAttempts is the number of incomplete downloads after which a forced switch skips a version.
const maxForcedAttempts = 3

// copyWithRetries is like copyVersion, but retries incomplete downloads during a forced switch,
// which has no later pass. A damaged version and a broken connection cause the same error.
func (c *copier) copyWithRetries(ctx context.Context, v *version, prev id.Version, result *keyResult) error {
	for n, bytes := 1, result.bytes; ; n++ {
		result.bytes = bytes
		if err := c.copyVersion(ctx, v, prev, result); !c.force || n == maxForcedAttempts || !kind.Is(err, kind.IncompleteBody) {
			return err
		}
	}
}

// syncExistingVersion may copy the data of a version whose local copy has none yet.
func (c *copier) syncExistingVersion(ctx context.Context, v *version, local *object.VersionEntry, result *keyResult) error {
	switch {
	case c.from.space != nil: // a takeover copies no data in a pass
	case local.Customer:
		if err := c.fillStub(ctx, v, true, result); !errors.Is(err, errCustomerKeyRequired) {
			return err
		}
		result.customer++
	case local.Away && !c.deferLargeObjects:
		return c.fillStub(ctx, v, false, result)
	}
	return nil
}

// pruneVersions deletes the local versions that no longer exist at the source, and returns the
// remaining versions.
//
// Versions can only be added in order. If a source version is missing locally, pruneVersions
// therefore also deletes all newer local versions. It keeps a null version that is about to be
// replaced, so that clients can read that version in the meantime.
func (c *copier) pruneVersions(ctx context.Context, history keyHistory, listed positions, local []object.VersionEntry, result *keyResult) ([]object.VersionEntry, error) {
	if len(local) == 1 && local[0].VersionID == client.NullVersion && slices.ContainsFunc(history.versions, func(v version) bool { return v.Null && !v.Marker }) {
		return local, nil
	}
	if history.err != nil && slices.ContainsFunc(local, func(e object.VersionEntry) bool { return listed.find(e.Identity) < 0 }) {
		return local, nil // a version that is not listed may still exist
	}
	remove := func(e *object.VersionEntry, deletedAtSource bool) (removed bool, err error) {
		if err := c.checkStillImporting(ctx); err != nil {
			return false, err
		}
		if err := c.deleteVersion(ctx, e, deletedAtSource); err != nil {
			return false, c.skipIfForced(ctx, err, result)
		}
		result.removed++
		return true, nil
	}
	var kept []object.VersionEntry
	for _, e := range local {
		if listed.find(e.Identity) >= 0 {
			kept = append(kept, e)
		} else if removed, err := remove(&e, true); err != nil {
			return nil, err
		} else if !removed {
			kept = append(kept, e)
		}
	}
	if c.force && len(kept) == len(local) { // an earlier forced pass may have skipped a version
		return kept, nil
	}
	imported := localPositions(local)
	firstMissing := slices.IndexFunc(history.versions, func(v version) bool { return imported.find(v.ID) < 0 })
	// Start with the newest version, because the versions before a locked one cannot be added again.
	for n := len(kept) - 1; n >= 0 && firstMissing >= 0 && listed.find(kept[n].Identity) > firstMissing; n-- {
		if removed, err := remove(&kept[n], false); !removed {
			return kept, err
		}
		kept = kept[:n]
	}
	return kept, nil
}

// deleteVersion deletes a local version. If the version was deleted at the source, any legal hold
// must have been lifted there first, so deleteVersion also lifts the local hold.
func (c *copier) deleteVersion(ctx context.Context, e *object.VersionEntry, deletedAtSource bool) error {
	r := object.DeleteRequest{Bucket: c.bucket, Key: e.Key, VersionID: e.VersionID, BypassGovernance: true}
	_, err := c.to.Delete(ctx, r)
	if err != nil && c.objectLock && deletedAtSource {
		if info, statErr := c.to.Stat(ctx, c.bucket, e.Key, e.VersionID); statErr == nil && info.LegalHold {
			if _, err = c.to.Update(ctx, object.UpdateRequest{Bucket: c.bucket, Key: e.Key, VersionID: e.VersionID, LegalHold: new(false)}); err == nil {
				_, err = c.to.Delete(ctx, r)
			}
		}
	}
	if kind.Is(err, kind.NoSuchVersion) {
		return nil
	}
	return err
}

// checkStillImporting returns an error if this node or another node has made the bucket writable.
// From then on, a version that exists only locally may have been written by a client, and must not
// be deleted.
func (c *copier) checkStillImporting(ctx context.Context) error {
	b, err := c.to.HeadBucket(ctx, c.bucket)
	if err == nil && string(b.Documents[Setting]) != c.source {
		err = errors.New("the bucket is no longer being imported")
	}
	return err
}

// copyVersion copies v from the source and stores it after prev, which must be the newest local
// version. The ciphertext of an SSE-C version is copied even during the switch, because a stub's
// SSE-C key cannot be rotated.
func (c *copier) copyVersion(ctx context.Context, v *version, prev id.Version, result *keyResult) (err error) {
	var stub, a *object.Adoption
	var done func()
	unreadable := v.stored != nil && v.stored.Err != nil // a stub lets the newer versions be copied
	if !v.Marker && (c.from.space != nil || unreadable || c.deferLargeObjects && v.Size > maxSwitchCopySize) {
		if stub, err = c.from.buildStub(ctx, c.bucket, v, c.objectLock); err != nil {
			return err
		}
		if !stub.Origin.Customer {
			return c.createStub(ctx, stub, prev, result)
		}
	} else {
		a, done, err = c.from.openVersion(ctx, c.bucket, v)
	}
	if stub != nil || errors.Is(err, errCustomerKeyRequired) {
		a, done, err = c.openSealed(ctx, http.MethodGet, v)
	}
	if errors.Is(err, errCustomerKeyRequired) {
		if stub == nil {
			if stub, err = c.from.buildStub(ctx, c.bucket, v, c.objectLock); err != nil {
				return err
			}
		}
		return c.createStub(ctx, stub, prev, result)
	}
	if err != nil {
		return err
	}
	defer done()
	a.Bucket, a.After, v.ID = c.bucket, prev, a.ID
	if err := c.throttle(ctx, v.Size); err != nil {
		return err
	}
	result.bytes += v.Size
	return c.to.Adopt(ctx, a)
}

// createStub imports a version without its data.
func (c *copier) createStub(ctx context.Context, a *object.Adoption, prev id.Version, result *keyResult) error {
	if a.Origin.Customer {
		result.customer++
	}
	a.Bucket, a.After = c.bucket, prev
	return c.to.AdoptStub(ctx, a)
}

// fillStub copies the data of a version that was previously imported without data. The sealed
// argument indicates that the version uses SSE-C. In that case, fillStub returns
// errCustomerKeyRequired if the version must remain a stub.
func (c *copier) fillStub(ctx context.Context, v *version, sealed bool, result *keyResult) (err error) {
	var a *object.Adoption
	var done func()
	switch {
	case !sealed || c.from.drives != nil:
		a, done, err = c.from.openVersion(ctx, c.bucket, v)
	case v.Null: // see matchSealedNullVersion
		return errCustomerKeyRequired
	default:
		a, done, err = c.openSealed(ctx, http.MethodGet, v)
	}
	if err != nil {
		return err
	}
	defer done()
	a.Bucket = c.bucket
	if err := c.throttle(ctx, v.Size); err != nil {
		return err
	}
	err = c.to.FillData(ctx, a)
	// A client has deleted the version, or its data was already copied when a client read it.
	if kind.Is(err, kind.Conflict) || kind.Is(err, kind.NoSuchVersion) {
		return nil
	}
	result.bytes += v.Size
	return err
}
