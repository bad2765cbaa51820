package lock

import (
	"holdfast/bucket/versioning"
	"holdfast/internal/kind"
)

// CheckBucket returns an error if object lock is not enabled on the bucket. Versions in such a
// bucket cannot be locked.
func CheckBucket(lockEnabled bool) error {
	if !lockEnabled {
		return kind.New(kind.InvalidRequest, "Bucket is missing Object Lock Configuration")
	}
	return nil
}

// CheckCanEnable returns an error if object lock cannot be enabled because versioning is not
// enabled.
func CheckCanEnable(v versioning.State) error {
	if v != versioning.Enabled {
		return kind.New(kind.InvalidBucketState, "Versioning must be 'Enabled' on the bucket to apply a Object Lock configuration")
	}
	return nil
}
