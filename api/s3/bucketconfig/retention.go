package bucketconfig

import (
	"cmp"
	"context"

	"holdfast/api/s3/s3err"
	"holdfast/bucket/lock"
	"holdfast/bucket/versioning"
	"holdfast/internal/kind"
	"holdfast/internal/xmlio"
	"holdfast/object"
	"holdfast/proto/metapb"
)

// This file holds the settings that determine how long versions are kept: versioning, object lock
// and lifecycle rules.

// versioningState returns the bucket's versioning state in its API form. Unlike other settings, the
// state is stored in a field of the bucket record rather than in a document, because the metadata
// groups need to read it.
func versioningState(b *object.BucketInfo) versioning.State {
	switch b.Versioning {
	case metapb.Versioning_ENABLED:
		return versioning.Enabled
	case metapb.Versioning_SUSPENDED:
		return versioning.Suspended
	}
	return versioning.Unset
}

func (s *Service) getVersioning(_ context.Context, r *Request) ([]byte, error) {
	return marshal(versioning.Config{State: versioningState(r.Bucket), NoMFADelete: len(r.Bucket.Documents[settingNoMFADelete]) > 0}), nil
}

func (s *Service) onPutVersioning(_ context.Context, r *Request, value xmlio.Writable, change *object.BucketChange) error {
	requested, state := value.(versioning.Config), metapb.Versioning_SUSPENDED
	// A client that sends x-amz-mfa expects MFA delete to be enforced, unless the request disables
	// it.
	if len(r.Header["X-Amz-Mfa"]) > 0 && !requested.NoMFADelete {
		return s3err.NotImplemented("Versioning with MFA delete (x-amz-mfa)")
	}
	if requested.State == versioning.Enabled {
		state = metapb.Versioning_ENABLED
	}
	change.Documents, change.Versioning = map[string][]byte{settingNoMFADelete: nil}, &state
	if requested.NoMFADelete {
		change.Documents[settingNoMFADelete] = []byte("true")
	}
	if state != metapb.Versioning_ENABLED && len(r.Bucket.Documents[settingReplication]) > 0 {
		return kind.New(kind.InvalidBucketState, "A replication configuration is present on this bucket, so you cannot change the versioning state. To change the versioning state, first delete the replication configuration.")
	}
	change.IfRevision = r.Bucket.Revision
	if r.Bucket.ObjectLock { // the system group also enforces this, in case the bucket is stale
		return requested.State.CheckAllowedWithLock()
	}
	return nil
}

func (s *Service) getLock(_ context.Context, r *Request) ([]byte, error) {
	if r.Bucket.ObjectLock {
		return r.stored(&lock.Config{}, kind.NoBucketLock)
	}
	return r.stored(nil, kind.NoBucketLock)
}

// onPutLock enables object lock. An existing bucket must have versioning enabled. AWS has
// allowed enabling object lock on such buckets since 2023.
func (s *Service) onPutLock(_ context.Context, r *Request, _ xmlio.Writable, change *object.BucketChange) error {
	change.ObjectLock = true
	if r.Bucket.ObjectLock {
		return nil
	}
	return lock.CheckCanEnable(versioningState(r.Bucket))
}

// DefaultRetention returns the retention that b applies to a version that is written now.
func (s *Service) DefaultRetention(b *object.BucketInfo) (lock.Retention, error) {
	doc := b.Documents[SettingLock]
	if len(doc) == 0 {
		return lock.Retention{}, nil
	}
	config, err := lock.Parse(string(doc))
	if err != nil {
		return lock.Retention{}, kind.Wrap(kind.Corrupt, err, "cannot parse the object lock configuration of bucket %q", b.Name)
	}
	// The bucket's creation time protects against a system clock that is set in the past.
	return config.Default.Retention(s.cfg.Now(), b.Created), nil
}

// headerMinTransitionSize specifies the minimum object size for storage class transitions. Holdfast
// performs no transitions. It stores the value anyway, because Terraform waits until it can read
// the value back.
const headerMinTransitionSize = "X-Amz-Transition-Default-Minimum-Object-Size"

const (
	transitions128K      = "all_storage_classes_128K"
	transitionsByStorage = "varies_by_storage_class"
)

// getLifecycle returns the lifecycle rules, and sets the stored value of headerMinTransitionSize.
func (s *Service) getLifecycle(_ context.Context, r *Request) ([]byte, error) {
	r.ResponseHeader.Set(headerMinTransitionSize, cmp.Or(string(r.Bucket.Documents[settingMinTransitionSize]), transitions128K))
	return r.stored(nil, kind.NoLifecycle)
}

// onPutLifecycle stores the value of headerMinTransitionSize together with the lifecycle rules.
func (s *Service) onPutLifecycle(_ context.Context, r *Request, _ xmlio.Writable, change *object.BucketChange) error {
	var keep []byte
	switch v := r.Header.Get(headerMinTransitionSize); v {
	case "", transitions128K:
	case transitionsByStorage:
		keep = []byte(v)
	default:
		return s3err.BadRequest("Invalid TransitionDefaultMinimumObjectSize found: %s", v)
	}
	change.Documents[settingMinTransitionSize] = keep
	r.ResponseHeader.Set(headerMinTransitionSize, cmp.Or(string(keep), transitions128K))
	return nil
}
