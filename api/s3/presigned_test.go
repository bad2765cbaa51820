package s3

import (
	"slices"
	"strings"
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

func TestPresignedURLLeavesSSECKeyToHolder(t *testing.T) {
	key, other, source := ssecHeaders(1), ssecHeaders(2), sourceSSECHeaders(1)
	algorithm, digest, copied := key[:2], key[4:], []string{"x-amz-copy-source", "docs/source"}
	for name, c := range map[string]struct {
		query           string
		signed, added   []string
		strict, lenient int // status without and with PresignUnsignedSSEC
	}{
		"algorithm":             {"", algorithm, key, 200, 200},
		"algorithm in query":    {key[0] + "=AES256", nil, key[2:], 200, 200},
		"algorithm in both":     {key[0] + "=AES256", nil, key, 200, 200},
		"key omitted":           {"", algorithm, nil, 400, 400},
		"nothing signed":        {"", nil, key, 403, 200},
		"signed key replaced":   {"", key, other, 403, 403},
		"key of signed MD5":     {"", slices.Concat(algorithm, digest), key, 200, 200},
		"key of another MD5":    {"", slices.Concat(algorithm, digest), other[:4], 400, 400},
		"another header":        {"", algorithm, slices.Concat(key, []string{"x-amz-tagging", "a=b"}), 403, 403},
		"signed SSE-S3":         {"", []string{wireSSE, "AES256"}, key, 403, 400},
		"source algorithm":      {"", slices.Concat(copied, source[:2]), source, 200, 200},
		"only target algorithm": {"", slices.Concat(copied, algorithm), slices.Concat(key, source), 403, 403},
	} {
		t.Run(name, func(t *testing.T) {
			for lenient, want := range map[bool]int{false: c.strict, true: c.lenient} {
				b := newTestServer(t, func(c *Config) { c.PresignUnsignedSSEC = lenient }).createDocsBucket()
				b.wantStatus(200, b.do(put, "/docs/source", "text", key...))
				r := b.request(put, "/docs/k?"+c.query, "", c.signed...)
				r.URL = sigv4.Presign(r, testCredentials, "us-east-1", "s3", testTime, time.Minute)
				for pair := range slices.Chunk(c.added, 2) {
					r.Header.Set(pair[0], pair[1])
				}
				if b.wantStatus(want, b.send(r)); want == 200 && r.Header.Get(key[2]) != "" {
					b.wantStatus(200, b.do(get, "/docs/k", "", key...))
					b.wantStatus(400, b.do(get, "/docs/k", ""))
				}
			}
		})
	}
}

func TestAuthorizationHeaderMustSignSSECKey(t *testing.T) {
	b, key := newTestServer(t, func(c *Config) { c.PresignUnsignedSSEC = true }).createDocsBucket(), ssecHeaders(1)
	r := b.request(put, "/docs/k", "", slices.Concat(key[:2], key[4:])...)
	sigv4.Sign(r, testCredentials, "us-east-1", "s3", testTime, sigv4.UnsignedPayload)
	r.Header.Set(key[2], key[3])
	b.wantError(403, "AccessDenied", b.send(r))
}

func TestPresignedV2URLLeavesSSECKeyToHolder(t *testing.T) {
	b, key := newTestServer(t, withV2, func(c *Config) { c.PresignUnsignedSSEC = true }).createDocsBucket(), ssecHeaders(1)
	send := func(signed, sent []string) reply {
		var text strings.Builder
		for pair := range slices.Chunk(signed, 2) {
			text.WriteString(strings.ToLower(pair[0]) + ":" + pair[1] + "\n")
		}
		return b.sendV2(b.request(put, "/docs/k", "text", sent...), text.String()+"/docs/k")
	}
	b.wantStatus(200, send(key[:2], key))
	b.wantStatus(403, send(key[:2], nil))
	b.wantStatus(403, send(nil, key))
	for _, pinned := range [][]string{key, slices.Concat(key[:2], key[4:])} {
		b.wantStatus(200, send(pinned, key))
		b.wantStatus(403, send(pinned, ssecHeaders(2)))
	}
}
