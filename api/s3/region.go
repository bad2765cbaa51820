package s3

import (
	"errors"
	"net/http"

	"holdfast/identity/sigv4"
)

const (
	headerBucketRegion = "x-amz-bucket-region"
	headerBucketARN    = "x-amz-bucket-arn"
)

// bucketARN returns the ARN of a bucket.
func bucketARN(name string) string { return "arn:aws:s3:::" + name }

// addRegionToError adds the region header to the error responses that SDKs use to discover a
// bucket's region. These are the error for a request signed for the wrong region, and any 403 on a
// bucket. The region must be in a header, because HEAD responses have no body.
func (c *call) addRegionToError(err error) {
	e := (*sigv4.Error)(nil)
	wrong := errors.As(err, &e) && e.Region != ""
	if wrong || c.level == levelBucket && toAPIError(err).status == http.StatusForbidden {
		c.errorHeaders = append(c.errorHeaders, headerOverride{headerBucketRegion, c.s.cfg.Region})
	}
}

// withRegionHeader wraps a handler to report the bucket's region, as AWS does for object listings.
func withRegionHeader(run func(*call) error) func(*call) error {
	return func(c *call) error {
		b, err := c.bucketInfo()
		if err != nil {
			return err
		}
		c.w.Header()[headerBucketRegion] = []string{b.Region}
		return run(c)
	}
}
