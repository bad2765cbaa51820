package s3

import (
	"testing"
	"time"

	"holdfast/identity/sigv4"
)

// The AWS SDK for JavaScript puts the checksum of an empty body into presigned PUT URLs, and AWS
// ignores it. Any other checksum is enforced.
func TestPresignedEmptyBodyChecksumIsIgnored(t *testing.T) {
	b := newTestServer(t).createDocsBucket()
	presigned := func(query, body string) reply {
		r := b.request("PUT", "/docs/k?"+query, body)
		r.URL = sigv4.Presign(r, testCredentials, "us-east-1", "s3", testTime, time.Minute)
		return b.send(r)
	}
	for name, nothing := range map[string]string{
		"CRC32": "AAAAAA%3D%3D", "CRC32C": "AAAAAA%3D%3D", "CRC64NVME": "AAAAAAAAAAA%3D", "SHA1": "2jmj7l5rSw0yVb%2FvlWAYkK%2FYBwk%3D",
		"SHA256": "47DEQpj8HBSa%2B%2FTImW%2B5JCeuQeRkm5NMpJWZG3hSuFU%3D",
	} {
		b.wantStatus(200, presigned("x-amz-checksum-"+name+"="+nothing+"&x-amz-sdk-checksum-algorithm="+name, "hello"))
		b.wantStatus(200, presigned("x-amz-checksum-"+name+"="+nothing+"&x-amz-sdk-checksum-algorithm="+name, ""))
	}
	b.wantStatus(200, presigned("x-amz-checksum-crc32=NhCmhg%3D%3D&x-amz-sdk-checksum-algorithm=CRC32", "hello"))
	b.wantError(400, "BadDigest", presigned("x-amz-checksum-crc32=NhCmhg%3D%3D&x-amz-sdk-checksum-algorithm=CRC32", "Hello"))
	b.wantError(400, "BadDigest", b.do("PUT", "/docs/k", "hello", "x-amz-checksum-crc32", "AAAAAA=="))
}
