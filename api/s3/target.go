package s3

import (
	"net/http"
	"net/netip"
	"strings"
	"unicode/utf8"

	"holdfast/internal/kind"
	"holdfast/object"
)

// level specifies whether a request addresses the service, a bucket or an object.
type level uint8

const (
	levelService level = iota
	levelBucket
	levelObject
)

// target is the resource that a request addresses: the service, a bucket, or a key in a bucket.
type target struct {
	level       level
	bucket, key string
}

// parseTarget extracts the bucket and key from the host and path. It uses r.URL.Path, which
// net/http has already unescaped and which sigv4 uses to verify the signature. The path is never
// cleaned or unescaped again.
func parseTarget(r *http.Request, domains []string) (target, error) {
	path := r.URL.Path
	if path == "" || path[0] != '/' {
		return target{}, standardError(kind.InvalidURI)
	}
	path = path[1:]
	if !utf8.ValidString(path) {
		return target{}, standardError(kind.InvalidURI)
	}
	bucket, hosted := bucketFromHost(r.Host, domains)
	key := path
	if !hosted {
		if path == "" {
			return target{level: levelService}, nil
		}
		bucket, key, _ = strings.Cut(path, "/")
	}
	t := target{level: levelBucket, bucket: bucket, key: key}
	if key != "" {
		t.level = levelObject
	}
	return t, nil
}

// validate rejects invalid bucket names and keys that are too long.
func (t target) validate() error {
	if t.level == levelService {
		return nil
	}
	if !validBucketName(t.bucket) {
		return standardError(kind.InvalidBucketName)
	}
	if len(t.key) > object.MaxKeyLen {
		return standardError(kind.KeyTooLong)
	}
	return nil
}

// validBucketName reports whether name follows the AWS rules for general purpose buckets ("Bucket
// naming rules" in the Amazon S3 User Guide). Reserved prefixes and suffixes are checked by
// isReservedBucketName.
func validBucketName(name string) bool {
	if len(name) < 3 || len(name) > 63 {
		return false
	}
	for i := 0; i < len(name); i++ {
		c := name[i]
		letter := 'a' <= c && c <= 'z' || '0' <= c && c <= '9'
		edge := i == 0 || i == len(name)-1
		switch {
		case letter:
		case edge, c != '-' && c != '.':
			return false
		case c == '.' && name[i-1] == '.':
			return false
		}
	}
	return !looksLikeIPv4(name)
}

func looksLikeIPv4(name string) bool {
	if strings.Count(name, ".") != 3 {
		return false
	}
	_, err := netip.ParseAddr(name)
	return err == nil || strings.Trim(name, "0123456789.") == ""
}

// isReservedBucketName reports whether name has a prefix or suffix that AWS reserves. Such names
// are rejected for new buckets, so that a bucket can later move to AWS under the same name.
func isReservedBucketName(name string) bool {
	for _, p := range []string{"xn--", "sthree-", "amzn-s3-demo-"} {
		if strings.HasPrefix(name, p) {
			return true
		}
	}
	for _, s := range []string{"-s3alias", "--ol-s3", ".mrap", "--x-s3", "--table-s3", "-an"} {
		if strings.HasSuffix(name, s) {
			return true
		}
	}
	return false
}
