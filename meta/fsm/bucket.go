package fsm

import (
	"slices"

	"google.golang.org/protobuf/proto"

	"holdfast/internal/id"
	"holdfast/internal/kind"
	"holdfast/proto/metapb"
)

// closeBucket makes this group reject writes to a bucket, provided that the bucket has no versions
// in the group. The record that marks the bucket as closed is permanent unless openBucket removes
// it. This is safe because bucket IDs are never reused.
func (a *applier) closeBucket(c *metapb.CloseBucket) (*metapb.Result, error) {
	turn, err := a.closingTurn()
	if err != nil {
		return nil, err
	}
	if turn > c.Turn {
		return nil, reject(kind.Conflict, "a newer deletion of the bucket has started")
	}
	empty, err := a.isBucketEmpty()
	if err != nil {
		return nil, err
	}
	if !empty {
		return nil, reject(kind.BucketNotEmpty, "The bucket you tried to delete is not empty")
	}
	var uploads [][]byte
	if !c.KeepUploads {
		if uploads, err = a.bucketUploadKeys(); err != nil {
			return nil, err
		}
	}
	if err := a.s.Set(tableKey(tableClosed, a.cmd.Bucket), numberedMark(c.Turn)); err != nil {
		return nil, err
	}
	if !c.KeepUploads {
		if err := a.s.Delete(usageKey(a.cmd.Bucket)); err != nil {
			return nil, err
		}
		if err := a.s.Delete(keyFenceKey(a.cmd.Bucket)); err != nil {
			return nil, err
		}
	}
	for _, key := range uploads[:min(len(uploads), closeBatch)] {
		if err := a.discardUpload(key, key[len(key)-id.Size:]); err != nil {
			return nil, err
		}
	}
	if _, err := a.processBacklog(); err != nil {
		return nil, err
	}
	if len(uploads) > closeBatch {
		// This result is not a rejection, so the changes made so far are committed.
		return &metapb.Result{Kind: uint32(kind.Unavailable), Message: "the bucket has more incomplete uploads to abort; retry the command"}, nil
	}
	return &metapb.Result{}, nil
}

func (a *applier) isBucketEmpty() (bool, error) {
	prefix := tableKey(tableCurrent, a.cmd.Bucket)
	it := a.s.Iterate(prefix)
	defer it.Close()
	it.Seek(prefix)
	return !it.Valid(), nil
}

// bucketUploadKeys returns the keys of up to closeBatch+1 upload records of the bucket.
func (a *applier) bucketUploadKeys() (keys [][]byte, err error) {
	prefix := tableKey(tableUpload, a.cmd.Bucket)
	it := a.s.Iterate(prefix)
	defer it.Close()
	for it.Seek(prefix); it.Valid() && len(keys) <= closeBatch; it.Next() {
		if len(it.Key()) < bucketTableLen+id.Size {
			return nil, corruptionError("invalid upload key", nil)
		}
		keys = append(keys, slices.Clone(it.Key()))
	}
	return keys, nil
}

// openBucket undoes closeBucket. It does nothing if the bucket was closed by a newer deletion
// attempt, which supersedes the caller's. Attempts are ordered by their turn numbers; see
// markBucket.
func (a *applier) openBucket(c *metapb.OpenBucket) (*metapb.Result, error) {
	turn, err := a.closingTurn()
	if err != nil || turn > c.Turn {
		return &metapb.Result{}, err
	}
	return &metapb.Result{}, a.s.Delete(tableKey(tableClosed, a.cmd.Bucket))
}

// closingTurn returns the turn number that was recorded when the bucket was closed. The number
// identifies one attempt to delete the bucket; see markBucket. The result is 0 if the bucket is
// open, or if it was closed by a release that predates turn numbers.
func (a *applier) closingTurn() (uint64, error) {
	return loadMark(a.s, tableKey(tableClosed, a.cmd.Bucket), "closed bucket")
}

// The rest of this file applies to the system group.

func bucketKey(name string) []byte { return tableKey(tableBucket, []byte(name)) }

func loadBucket(r Reader, name string) (*metapb.Bucket, error) {
	b := &metapb.Bucket{}
	ok, err := loadRecord(r, bucketKey(name), "bucket", b)
	if err != nil || !ok {
		return nil, err
	}
	return b, nil
}

func (a *applier) createBucket(c *metapb.CreateBucket) (*metapb.Result, error) {
	b := c.Bucket
	switch {
	case b.GetName() == "" || len(b.Name) > maxNameLen:
		return nil, reject(kind.InvalidBucketName, "The specified bucket is not valid.")
	case len(b.Id) != id.Size || proto.Size(b) > maxBucket || len(b.Owner) > maxKeyLen || len(b.Region) > maxNameLen:
		return nil, reject(kind.InvalidArgument, "bucket: a field is out of range")
	}
	old, err := loadBucket(a.s, b.Name)
	if err != nil {
		return nil, err
	}
	if old != nil {
		return bucketExistsResult(old, b), nil
	}
	limit := int(c.MaxBuckets)
	if limit == 0 || limit > maxBuckets {
		limit = maxBuckets
	}
	n, err := countBuckets(a.s)
	if err != nil {
		return nil, err
	}
	if n >= limit {
		return nil, reject(kind.TooManyBuckets, "You have attempted to create more buckets than allowed.")
	}
	rec := proto.CloneOf(b)
	rec.State, rec.Revision = metapb.Bucket_ACTIVE, a.index
	if rec.ObjectLock {
		rec.Versioning = metapb.Versioning_ENABLED
	}
	return &metapb.Result{Bucket: rec}, saveRecord(a.s, bucketKey(b.Name), rec)
}

// bucketExistsResult returns the result of a request to create a bucket whose name is already
// taken.
func bucketExistsResult(existing, requested *metapb.Bucket) *metapb.Result {
	res := &metapb.Result{Bucket: existing}
	switch {
	case string(existing.Id) == string(requested.Id): // retried command
		return res
	case existing.State == metapb.Bucket_DELETING:
		res.Kind, res.Message = uint32(kind.Conflict), "A conflicting conditional operation is currently in progress against this resource. Please try again."
	case existing.Owner == requested.Owner:
		res.Kind, res.Message = uint32(kind.BucketOwnedByYou), "Your previous request to create the named bucket succeeded and you already own it."
	default:
		res.Kind, res.Message = uint32(kind.BucketExists), "The requested bucket name is not available. The bucket namespace is shared by all users of the system. Please select a different name and try again."
	}
	return res
}

func countKeys(r Reader, prefix []byte, limit int) (n int, err error) {
	it := r.Iterate(prefix)
	defer it.Close()
	for it.Seek(prefix); it.Valid() && n < limit; it.Next() {
		n++
	}
	return n, nil
}

// markBucket performs one of two steps in deleting a bucket, depending on c.State.
//
// If the state is ACTIVE, markBucket assigns the caller a new turn number, which orders concurrent
// attempts to delete the bucket. The new number supersedes earlier numbers and allows the caller to
// close or reopen the bucket.
//
// For any other state, markBucket marks the bucket as being deleted, provided that the caller has
// the latest turn number.
func (a *applier) markBucket(c *metapb.MarkBucket) (*metapb.Result, error) {
	b, err := loadBucket(a.s, c.Name)
	if err != nil {
		return nil, err
	}
	if b == nil || len(c.Id) > 0 && string(c.Id) != string(b.Id) {
		return nil, reject(kind.NoSuchBucket, "The specified bucket does not exist")
	}
	switch {
	case len(c.Id) == 0: // sent by a release that predates turn numbers
		b.State, b.Turn = c.State, 0
	case b.State == metapb.Bucket_DELETING && b.Turn != 0: // deletion cannot be undone
		return &metapb.Result{Bucket: b}, nil
	case c.State == metapb.Bucket_ACTIVE:
		b.State, b.Turn = metapb.Bucket_ACTIVE, a.index
	case c.Turn == 0 || c.Turn != b.Turn:
		return nil, reject(kind.Conflict, "the bucket deletion was superseded by a newer one or canceled by a write")
	default:
		b.State = metapb.Bucket_DELETING
	}
	return &metapb.Result{Bucket: b}, saveRecord(a.s, bucketKey(c.Name), b)
}

// deleteBucket removes the record of a bucket that is marked for deletion. It is not an error if
// the bucket no longer exists.
func (a *applier) deleteBucket(c *metapb.DeleteBucket) (*metapb.Result, error) {
	b, err := loadBucket(a.s, c.Name)
	if err != nil {
		return nil, err
	}
	if b == nil || string(b.Id) != string(c.Id) {
		return &metapb.Result{}, nil
	}
	if b.State != metapb.Bucket_DELETING {
		return nil, reject(kind.Conflict, "the bucket is not marked for deletion")
	}
	return &metapb.Result{Found: true, Bucket: b}, a.s.Delete(bucketKey(c.Name))
}
