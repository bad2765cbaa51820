package s3

import (
	"context"

	"holdfast/bucket/customerkey"
	"holdfast/object"
	"holdfast/proto/metapb"
)

// Engine is the storage interface that the handlers use. *object.Engine implements it.
type Engine interface {
	bucketStore
	reader
	writer
	updater
	remover
	lister
	uploader
	uploadFinisher
	uploadLister
	accessNotifier
	replicaReceiver
	ciphertextStore
	keyManager
}

// keyManager rotates the encryption keys of object versions and manages each bucket's registered
// SSE-C keys.
type keyManager interface {
	Rewrap(ctx context.Context, r object.RewrapRequest) (object.Info, error)
	ChangeCustomerKeys(ctx context.Context, bucket string, change object.CustomerKeyChange) (customerkey.List, error)
	ListKeyUsage(ctx context.Context, r object.KeyUsageRequest) (customerkey.UsagePage, error)
}

// replicaReceiver stores object versions replicated from other clusters.
type replicaReceiver interface {
	AcceptReplica(ctx context.Context, r *object.Replica) (missing int, err error)
}

// accessNotifier publishes events for reads. Events for writes are part of the write request.
type accessNotifier interface {
	QueueReadEvent(ctx context.Context, info *object.Info, events *metapb.Outgoing)
}

type bucketStore interface {
	CreateBucket(ctx context.Context, r object.CreateBucketRequest) error
	UpdateBucket(ctx context.Context, name string, c object.BucketChange) (object.BucketInfo, error)
	HeadBucket(ctx context.Context, name string) (object.BucketInfo, error)
	DeleteBucket(ctx context.Context, name string) error
	ListBuckets(ctx context.Context, prefix, after string, limit int) ([]object.BucketInfo, bool, error)
}

type reader interface {
	Get(ctx context.Context, r object.GetRequest) (*object.Reader, error)
	Head(ctx context.Context, r object.GetRequest) (*object.Reader, error)
}

// openFunc is the signature of reader.Get and reader.Head.
type openFunc func(ctx context.Context, r object.GetRequest) (*object.Reader, error)

type writer interface {
	Put(ctx context.Context, r object.PutRequest) (object.PutResult, error)
	PutWithTail(ctx context.Context, r object.PutRequest, tail func() ([]byte, error)) (object.PutResult, error)
	Copy(ctx context.Context, r object.CopyRequest) (object.PutResult, error)
}

// updater reads and modifies the mutable metadata of an existing version.
type updater interface {
	Stat(ctx context.Context, bucket, key, version string) (object.Info, error)
	Update(ctx context.Context, r object.UpdateRequest) (object.Info, error)
}

type remover interface {
	Delete(ctx context.Context, r object.DeleteRequest) (object.DeleteResult, error)
}

type lister interface {
	List(ctx context.Context, r object.ListRequest) (object.ListPage, error)
	ListVersions(ctx context.Context, r object.ListVersionsRequest) (object.VersionsPage, error)
}

type uploader interface {
	CreateUpload(ctx context.Context, r object.CreateUploadRequest) (object.UploadInfo, error)
	PutPart(ctx context.Context, r object.PartRequest) (object.PartInfo, error)
	CopyPart(ctx context.Context, r object.PartCopyRequest) (object.PartInfo, error)
}

type uploadFinisher interface {
	CompleteUpload(ctx context.Context, r object.CompleteRequest) (object.PutResult, error)
	AbortUpload(ctx context.Context, bucket, key, uploadID string) error
}

type uploadLister interface {
	ListParts(ctx context.Context, r object.ListPartsRequest) (object.PartsPage, error)
	ListUploads(ctx context.Context, r object.ListUploadsRequest) (object.UploadsPage, error)
}
