package main

import (
	"crypto/sha256"
	"crypto/sha512"
	"encoding/base64"
	"encoding/hex"
	"fmt"

	"holdfast/scripts/stored/set"
)

// minPartSize is the minimum size of every part except the last.
const minPartSize = 5 << 20

// farFuture is a retention date that will not be reached while these tests are in use.
const farFuture = "2999-01-01T00:00:00Z"

// storePlainObjects stores unencrypted objects: empty, inline, single-stripe and multi-stripe.
func (f *filler) storePlainObjects() {
	f.put("/plain", "")
	f.putObject("plain", "empty", 0, false)
	f.putObject("plain", "inlined", 8192, false, "Content-Type", "text/plain", "Cache-Control", "no-cache", "X-Amz-Meta-Colour", "blue", "X-Amz-Tagging", "a=1&b=2")
	f.putObject("plain", "stripe", 300_000, false, "X-Amz-Checksum-Algorithm", "CRC32C", "X-Amz-Checksum-Crc32c", crc32c(set.Content(300_000)))
	f.putObject("plain", "stripes", 3_300_000, false, "Content-Disposition", "attachment")
	f.putObject("plain", "a directory/é + & = ?", 100, false, "Content-Encoding", "identity", "Expires", "Wed, 01 Jan 2999 00:00:00 GMT")
	sum := sha512.Sum512(set.Content(100))
	f.putObject("plain", "sha512", 100, false, "X-Amz-Checksum-Sha512", base64.StdEncoding.EncodeToString(sum[:]))
	f.put("/plain/copy", "", "X-Amz-Copy-Source", "/plain/stripes") // shares the source's stripes
	f.recordObject("plain", "copy", "", 3_300_000, false)
	f.storeMultipartObject("plain", "parts", false, minPartSize, 1000)
	for _, key := range []string{"inlined", "stripe", "parts", "sha512"} {
		f.recordResponse(set.Request{Target: set.ObjectTarget("plain", key, "", "attributes="), Header: map[string]string{
			"X-Amz-Object-Attributes": "ETag,Checksum,ObjectParts,StorageClass,ObjectSize",
		}})
	}
	f.recordGet(set.ObjectTarget("plain", "inlined", "", "tagging="))
}

// storeEncryptedObjects stores objects with each kind of encryption. SSE-C uses envelope version 1,
// and SSE-S3 and SSE-KMS use version 2.
func (f *filler) storeEncryptedObjects() {
	const sse, keyID = "X-Amz-Server-Side-Encryption", "X-Amz-Server-Side-Encryption-Aws-Kms-Key-Id"
	f.put("/sealed", "")
	large := 70_000 // two chunks
	if len(f.s.Nodes) > 1 {
		// An object of this size spans two stripes. All three drives hold identical bytes, so the
		// compressed archive needs space for only one copy.
		large = 1_100_000
	}
	for _, length := range []int{0, 1000, large} {
		f.putObject("sealed", fmt.Sprintf("customer-%d", length), length, true)
	}
	for _, length := range []int{0, 1000, 10_000} {
		f.putObject("sealed", fmt.Sprintf("s3-%d", length), length, false, sse, "AES256")
		f.putObject("sealed", fmt.Sprintf("kms-%d", length), length, false, sse, "aws:kms", keyID, "payroll", "X-Amz-Server-Side-Encryption-Context", "eyJ0ZWFtIjoicmVkIn0=") // {"team":"red"}
	}
	f.putObject("sealed", "kms-default-key", 1000, false, sse, "aws:kms")
	f.putObject("sealed", "kms-old-key", 1000, false, sse, "aws:kms", keyID, "rotated")
	f.callAdmin("POST", "master-keys/rotate?name=rotated")
	f.putObject("sealed", "kms-new-key", 1000, false, sse, "aws:kms", keyID, "rotated")
	f.putObject("sealed", "kms-bucket-key", 1000, false, sse, "aws:kms", keyID, "payroll", "X-Amz-Server-Side-Encryption-Bucket-Key-Enabled", "true")
	f.storeMultipartObject("sealed", "customer-parts", true, 10_000)
	f.storeMultipartObject("sealed", "kms-parts", false, 70_000, sse, "aws:kms", keyID, "payroll")
	f.recordRejection(set.Request{Target: "/sealed/customer-1000"}) // without the key
	f.recordRejection(set.Request{Method: "PUT", Target: "/sealed/no", Header: map[string]string{sse: "aws:kms", keyID: "disabled"}})
}

// storeMultipartObject creates and completes a multipart upload. Each integer in args is the length
// of a part. The strings in args are alternating header names and values.
func (f *filler) storeMultipartObject(bucket, key string, useSSEC bool, args ...any) {
	lengths, content := map[int]int{}, []byte(nil)
	var header []string
	for _, a := range args {
		switch a := a.(type) {
		case int:
			lengths[len(lengths)+1] = a
			content = append(content, set.Content(a)...)
		case string:
			header = append(header, a)
		}
	}
	id, tags := f.startUpload(bucket, key, useSSEC, lengths, header...)
	list := ""
	for n := 1; n <= len(lengths); n++ {
		list += fmt.Sprintf("<Part><PartNumber>%d</PartNumber><ETag>%s</ETag></Part>", n, tags[n])
	}
	f.send(set.Request{
		Method: "POST", Target: set.ObjectTarget(bucket, key, "", "uploadId="+id), CustomerKey: useSSEC,
		Body: "<CompleteMultipartUpload>" + list + "</CompleteMultipartUpload>",
	})
	f.recordObjectContent(bucket, key, "", content, useSSEC)
}

// createOpenUploads creates multipart uploads and leaves them incomplete. It uploads only the last
// part of each, to keep the archive small. All other parts would have to be large, and encrypted
// data does not compress.
func (f *filler) createOpenUploads() {
	f.put("/open", "")
	for _, u := range []struct {
		key      string
		customer bool
		header   []string
	}{
		{"plain", false, []string{"X-Amz-Meta-Colour", "red"}},
		{"customer", true, nil},
		{"kms", false, []string{"X-Amz-Server-Side-Encryption", "aws:kms", "X-Amz-Server-Side-Encryption-Aws-Kms-Key-Id", "payroll"}},
	} {
		id, tags := f.startUpload("open", u.key, u.customer, map[int]int{2: 10_000}, u.header...)
		content := append(set.Content(minPartSize), set.Content(10_000)...)
		sum := sha256.Sum256(content)
		f.s.Uploads = append(f.s.Uploads, set.Upload{
			Bucket: "open", Key: u.key, ID: id, CustomerKey: u.customer, Parts: tags, Missing: 1, Length: minPartSize, Size: len(content), SHA256: hex.EncodeToString(sum[:]),
		})
	}
}

// storeVersions stores several versions of a key, as well as delete markers. It also writes null
// versions, both before versioning is enabled and after it is suspended.
func (f *filler) storeVersions() {
	f.put("/versions", "")
	f.putObject("versions", "key", 10, false) // the null version
	f.put("/versions?versioning=", "<VersioningConfiguration><Status>Enabled</Status></VersioningConfiguration>")
	f.putObject("versions", "key", 20, false)
	f.putObject("versions", "key", 10_000, true)
	f.send(set.Request{Method: "DELETE", Target: "/versions/key"})
	f.putObject("versions", "key", 40, false)
	f.putObject("versions", "deleted", 50, false)
	f.send(set.Request{Method: "DELETE", Target: "/versions/deleted"})
	f.recordRejection(set.Request{Target: "/versions/deleted"})
	f.put("/suspended", "")
	f.put("/suspended?versioning=", "<VersioningConfiguration><Status>Enabled</Status></VersioningConfiguration>")
	f.putObject("suspended", "key", 10, false)
	f.put("/suspended?versioning=", "<VersioningConfiguration><Status>Suspended</Status></VersioningConfiguration>")
	f.putObject("suspended", "key", 20, false)
	for i := range f.s.Objects { // Null versions only have a version ID once versioning is configured.
		if o := &f.s.Objects[i]; o.Version == "" && (o.Bucket == "versions" || o.Bucket == "suspended") {
			o.Version = "null"
			o.Header["X-Amz-Version-Id"] = "null"
		}
	}
}

// storeLockedObjects stores versions that are protected by Object Lock.
func (f *filler) storeLockedObjects() {
	const mode, until = "X-Amz-Object-Lock-Mode", "X-Amz-Object-Lock-Retain-Until-Date"
	f.put("/locked", "", "X-Amz-Bucket-Object-Lock-Enabled", "true")
	f.put("/locked?object-lock=", "<ObjectLockConfiguration><ObjectLockEnabled>Enabled</ObjectLockEnabled><Rule><DefaultRetention>"+
		"<Mode>GOVERNANCE</Mode><Years>90</Years></DefaultRetention></Rule></ObjectLockConfiguration>")
	sum := func() []string { return []string{"X-Amz-Checksum-Crc32c", crc32c(set.Content(10))} }
	f.putObject("locked", "default", 10, false, sum()...)
	f.putObject("locked", "governance", 10, false, append(sum(), mode, "GOVERNANCE", until, farFuture)...)
	f.putObject("locked", "compliance", 10, false, append(sum(), mode, "COMPLIANCE", until, farFuture)...)
	f.putObject("locked", "held", 10, false, append(sum(), "X-Amz-Object-Lock-Legal-Hold", "ON")...)
	f.recordGet("/locked?object-lock=")
	for _, o := range f.s.Objects {
		if o.Bucket == "locked" {
			f.recordRejection(set.Request{Method: "DELETE", Target: set.ObjectTarget(o.Bucket, o.Key, o.Version)})
			f.recordGet(set.ObjectTarget(o.Bucket, o.Key, o.Version, "retention="))
		}
	}
	f.recordGet("/locked/held?legal-hold=")
	made := f.put("/locked/released", string(set.Content(10)), "X-Amz-Object-Lock-Legal-Hold", "ON")
	f.put("/locked/released?legal-hold=", "<LegalHold><Status>OFF</Status></LegalHold>")
	f.recordObject("locked", "released", made.Header.Get("X-Amz-Version-Id"), 10, false)
}
