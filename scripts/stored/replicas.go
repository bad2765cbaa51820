package main

import (
	"crypto/md5" //nolint:gosec // S3 defines the ETag as an MD5
	"encoding/base64"
	"encoding/json"
	"fmt"

	"holdfast/scripts/stored/set"
)

// storeReplicas adds a replication source, and uses its credentials to replicate a version and a
// delete marker. The server preserves their original timestamps, which requires protocol level 3.
func (f *filler) storeReplicas() {
	const (
		version  = "0123456789abcdef0123456789abcdef"
		marker   = "fedcba9876543210fedcba9876543210"
		modified = 1_700_000_000_000
		length   = 1000
	)
	f.put("/replicas", "", "X-Amz-Bucket-Object-Lock-Enabled", "true")
	var source set.Identity
	added := f.callAdmin("POST", "replication/sources/add?source=Primary&buckets=replicas&lift_locks=true")
	if f.err == nil {
		f.err = json.Unmarshal(added.Body, &source)
	}
	f.s.Identities["source"] = source

	content := set.Content(length)
	etag := md5.Sum(content) //nolint:gosec // S3 defines the ETag as an MD5
	put := replicaRequest("/replicas/key", string(content), fmt.Sprintf(
		`{"id":%q,"modified_ms":%d,"changed_ms":%d,"etag":"%x","size":%d,"tags":"a=1","legal_hold":true}`,
		version, modified, modified+1000, etag, length))
	f.send(put)
	f.send(replicaRequest("/replicas/key", "", fmt.Sprintf(`{"id":%q,"delete_marker":true,"modified_ms":%d}`, marker, modified+60_000)))
	f.recordObject("replicas", "key", version, length, false)
	f.recordGet("/replicas?versions=")
	f.recordGet(adminPath("replication/sources"), "sources/")

	// Replication requests are idempotent, so this request can be replayed later. The replay
	// verifies that the source's access key is still valid for the bucket.
	f.recordResponse(put)
	put.Target = "/versions/key"
	f.recordRejection(put)
	f.recordRejection(set.Request{As: "source", Target: "/replicas/key"})
}

// replicaRequest returns a request that replicates a version. metadata describes the version in
// JSON.
func replicaRequest(target, body, metadata string) set.Request {
	return set.Request{
		As: "source", Method: "PUT", Target: target, Body: body,
		Header: map[string]string{"X-Holdfast-Replica": base64.StdEncoding.EncodeToString([]byte(metadata))},
	}
}
