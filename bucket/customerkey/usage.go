package customerkey

import "time"

// Use describes one SSE-C version or incomplete multipart upload.
type Use struct {
	Key       string `json:"key"`
	VersionID string `json:"versionId,omitempty"`
	UploadID  string `json:"uploadId,omitempty"`
	Size      int64  `json:"size"` // 0 for an upload
	// KeyName is the name that the SSE-C key had when it was used, or "" if it was not registered.
	KeyName string `json:"keyName,omitempty"`
	// Claimed is set if KeyName was reported by another site and has not been verified in this
	// cluster.
	Claimed bool `json:"claimed,omitempty"`
	// OpensWithKey and OpensWithSourceKey report whether the envelope can be decrypted with the
	// request's SSE-C key and with its copy-source key, respectively.
	OpensWithKey       bool `json:"opensWithKey,omitempty"`
	OpensWithSourceKey bool `json:"opensWithSourceKey,omitempty"`
	// Untested explains why the keys could not be tested. It is empty if they were tested.
	Untested string `json:"untested,omitempty"`
	// Rotated is the time at which the version's key was last changed, on any site.
	Rotated time.Time `json:"rotated,omitzero"`
	// RotationStatus is set if a replica may still have an earlier key. It is PENDING while the
	// rotation is being replicated, and FAILED if it was rejected or no rule covers the replica.
	RotationStatus string `json:"rotationStatus,omitempty"`
}

// UsagePage is a page of the SSE-C versions or uploads of a bucket, sorted by object key.
type UsagePage struct {
	Registry List `json:"registry"`
	// KeyName and SourceKeyName are the registered names of the request's keys. A name is empty if
	// the key is not registered.
	KeyName       string `json:"keyName,omitempty"`
	SourceKeyName string `json:"sourceKeyName,omitempty"`
	Uses          []Use  `json:"uses"`
	// Skipped is the number of versions in this page that do not use SSE-C. Delete markers and
	// uploads are not counted.
	Skipped int `json:"skipped"`
	// NextKey and NextID are the markers of the next page. NextKey is empty on the last page.
	NextKey string `json:"nextKey,omitempty"`
	NextID  string `json:"nextId,omitempty"`
	// Importing is set if an unfinished import can add versions with any key to the bucket. Only
	// the first page of a listing reports it.
	Importing bool `json:"importing,omitempty"`
	// MinIOFiles is set if the bucket was taken over from MinIO, whose files have not been purged.
	// Only the first page reports it. A page with a checkpoint then also sets Importing, so that the
	// check of an older client fails.
	MinIOFiles bool `json:"minioFiles,omitempty"`
	// Checkpoint is set if the request asked for it, except by release 0.4.0.
	Checkpoint *Checkpoint `json:"checkpoint,omitempty"`
	// Backups replaces Uses if the request asked for it, since release 0.6.0.
	Backups *BackupPage `json:"backups,omitempty"`
}

// BackupPage is the result of trying a key on a page of the newest metadata backups.
type BackupPage struct {
	// NeedsKey is set if the key opens a version or an upload, or could not be tested on one.
	NeedsKey bool `json:"needsKey,omitempty"`
	// Recreated is set if the backups hold an earlier bucket of the same name, and DeletedBuckets if
	// they hold any deleted bucket of the same owner. The key is not tried on these buckets.
	Recreated      bool `json:"recreated,omitempty"`
	DeletedBuckets bool `json:"deletedBuckets,omitempty"`
	// Unchecked is the reason why the backups cannot be read now, if any.
	Unchecked string `json:"unchecked,omitempty"`
	// Next is the marker of the next page. It is empty on the last page.
	Next string `json:"next,omitempty"`
}

// Checkpoint holds the state of a bucket before or after a scan. A scan of all uploads and then all
// versions finds every use of a key if the registry rejects the key, and if both checkpoints are
// fenced and have the same revision.
type Checkpoint struct {
	// Revision changes with any setting of the bucket, and when the bucket is recreated.
	Revision string `json:"revision"`
	// Fenced is set if no write that the page's registry rejects can commit any longer. It is false
	// until the cluster upgrade is finished.
	Fenced bool `json:"fenced"`
	// ReceivesReplicas is set if another site may replicate to the bucket. A replica's key is known
	// only by the name that it has there, if any.
	ReceivesReplicas bool `json:"receivesReplicas,omitempty"`
	// MetadataBackup is the time to which a recovery from the newest metadata backups could return
	// an object. It is zero if there are no backups.
	MetadataBackup time.Time `json:"metadataBackup,omitzero"`
}

// If a ListBuckets request has the header HeaderUnlisted, the response has the same header. Its value
// reports whether the listing omits buckets of the caller's account.
const (
	HeaderUnlisted    = "X-Holdfast-Unlisted-Buckets"
	UnlistedNone      = "none"
	UnlistedDenied    = "denied"    // the caller's policies may hide buckets
	UnlistedImporting = "importing" // an unfinished import may create buckets
	UnlistedMinIO     = "minio"     // MinIO's files may hold deleted buckets
)
