package fsm

import (
	"google.golang.org/protobuf/proto"

	"holdfast/internal/id"
	"holdfast/internal/kind"
	"holdfast/proto/metapb"
)

// updateBucket changes the settings of a bucket.
func (a *applier) updateBucket(c *metapb.UpdateBucket) (*metapb.Result, error) {
	b, err := loadBucket(a.s, c.Name)
	if err != nil {
		return nil, err
	}
	if b == nil || b.State != metapb.Bucket_ACTIVE || len(c.Id) == id.Size && string(c.Id) != string(b.Id) {
		return nil, reject(kind.NoSuchBucket, "The specified bucket does not exist")
	}
	if c.IfRevision != 0 && c.IfRevision != b.Revision {
		return nil, reject(kind.Conflict, "the bucket's settings have changed")
	}
	lock := b.ObjectLock || c.GetObjectLock()
	versioning := b.Versioning
	if c.Versioning != nil {
		versioning = *c.Versioning
	}
	switch {
	case versioning < b.Versioning && versioning == metapb.Versioning_UNVERSIONED || versioning < 0 || versioning > metapb.Versioning_SUSPENDED:
		return nil, reject(kind.InvalidArgument, "versioning can be suspended but not disabled")
	case lock && versioning != metapb.Versioning_ENABLED && b.ObjectLock:
		return nil, reject(kind.InvalidBucketState, "An Object Lock configuration is present on this bucket, so the versioning state cannot be changed.")
	case lock && versioning != metapb.Versioning_ENABLED:
		return nil, reject(kind.InvalidBucketState, "Versioning must be 'Enabled' on the bucket to apply a Object Lock configuration")
	}
	b.ObjectLock, b.Versioning, b.Revision = lock, versioning, a.index
	largest := maxDocumentBytes
	if c.MaxDocument > 0 { // the command carries the limit so that replicas of all releases agree
		largest = int(c.MaxDocument)
	}
	for name, value := range c.Documents {
		switch {
		case name == "" || len(name) > maxNameLen:
			return nil, reject(kind.InvalidArgument, "bucket document name must be 1 to %d bytes", maxNameLen)
		case len(value) > largest:
			return nil, reject(kind.EntityTooLarge, "This configuration is %d bytes as XML without white space, but the maximum is %d bytes.", len(value), largest)
		case len(value) == 0:
			delete(b.Documents, name)
		case b.Documents == nil:
			b.Documents = map[string][]byte{name: value}
		default:
			b.Documents[name] = value
		}
	}
	if len(b.Documents) > maxDocuments || proto.Size(b) > maxBucket {
		return nil, reject(kind.EntityTooLarge, "the bucket's settings exceed the total limit of %d documents or %d bytes", maxDocuments, maxBucket)
	}
	return &metapb.Result{Bucket: b, Revision: a.index}, saveRecord(a.s, bucketKey(c.Name), b)
}
