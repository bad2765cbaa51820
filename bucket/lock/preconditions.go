package lock

import (
	"holdfast/bucket/versioning"
	"holdfast/internal/kind"
)

// CheckBucket returns an error if object lock is not enabled on the bucket, in which case its
// versions cannot be locked.
func CheckBucket(lockEnabled bool) error {
	if !lockEnabled {
		return kind.New(kind.InvalidRequest, "Bucket is missing Object Lock Configuration")
	}
	return nil
}

// CheckCanEnable returns an error unless versioning is enabled, which object lock requires.
func CheckCanEnable(v versioning.State) error {
	if v != versioning.Enabled {
		return kind.New(kind.InvalidBucketState, "Versioning must be 'Enabled' on the bucket to apply a Object Lock configuration")
	}
	return nil
}
