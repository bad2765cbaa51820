package s3

import (
	"context"

	"holdfast/api/s3/bucketconfig"
	"holdfast/api/s3/keyregistry"
	"holdfast/api/s3/listing"
	"holdfast/object"
	"holdfast/proto/metapb"
	"holdfast/seal"
)

// Engine is the storage interface that the handlers use. *object.Engine implements it.
type Engine interface {
	bucketconfig.Store
	listing.Store
	listing.BucketStore
	keyregistry.Store
	objectStore
	uploadStore
	transferStore
}

// objectStore reads, writes and modifies object versions.
type objectStore interface {
	Get(ctx context.Context, r object.GetRequest) (*object.Reader, error)
	Head(ctx context.Context, r object.GetRequest) (*object.Reader, error)
	Put(ctx context.Context, r object.PutRequest) (object.PutResult, error)
	PutWithTail(ctx context.Context, r object.PutRequest, tail func() ([]byte, error)) (object.PutResult, error)
	Copy(ctx context.Context, r object.CopyRequest) (object.PutResult, error)
	Update(ctx context.Context, r object.UpdateRequest) (object.Info, error)
	Rewrap(ctx context.Context, r object.RewrapRequest) (object.Info, error)
	Delete(ctx context.Context, r object.DeleteRequest) (object.DeleteResult, error)
	// QueueReadEvent publishes an event for a read. Events for writes are part of the write request.
	QueueReadEvent(ctx context.Context, info *object.Info, events *metapb.Outgoing)
}

// uploadStore manages multipart uploads.
type uploadStore interface {
	CreateUpload(ctx context.Context, r object.CreateUploadRequest) (object.UploadInfo, error)
	UploadEncryption(ctx context.Context, bucket, key, uploadID string) (sse seal.SSE, isSSEC bool, err error)
	PutPart(ctx context.Context, r object.PartRequest) (object.PartInfo, error)
	CopyPart(ctx context.Context, r object.PartCopyRequest) (object.PartInfo, error)
	ListParts(ctx context.Context, r object.ListPartsRequest) (object.PartsPage, error)
	CompleteUpload(ctx context.Context, r object.CompleteRequest) (object.PutResult, error)
	AbortUpload(ctx context.Context, bucket, key, uploadID string) error
}

// transferStore receives replicas from other clusters, and reads and writes SSE-C versions without
// their keys.
type transferStore interface {
	AcceptReplica(ctx context.Context, r *object.Replica) (missing int, err error)
	SupportsCiphertext() bool
	OpenSealed(ctx context.Context, bucket, key, version string) (*object.SealedVersion, error)
	RestoreSealed(ctx context.Context, a *object.Adoption) (missing int, err error)
}
