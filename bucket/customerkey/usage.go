package customerkey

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
}
