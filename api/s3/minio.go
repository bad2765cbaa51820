package s3

import (
	"slices"
	"strings"

	"holdfast/api/auditing"
	"holdfast/api/s3/params"
	"holdfast/internal/kind"
	"holdfast/internal/xmlio"
)

// minioPrefixes lists the paths of MinIO's own APIs under /minio/.
var minioPrefixes = []string{"admin/", "kms/", "health/", "metrics/", "v2/metrics/", "prometheus/"}

// minioQueries lists the bucket query parameters that select a MinIO extension instead of an S3
// operation.
var minioQueries = []string{"replication-metrics", "replication-reset", "replication-reset-status"}

// minioQuery returns the name of the request's first query parameter that is listed in
// minioQueries, or "" if there is none.
func (c *call) minioQuery() string {
	if c.level != levelBucket || c.s.cfg.MinIO == nil {
		return ""
	}
	for i := range c.query {
		if slices.Contains(minioQueries, c.query[i].Name) {
			return c.query[i].Name
		}
	}
	return ""
}

// isMinIORequest reports whether the request is for a MinIO-specific API. The path alone is
// ambiguous, because a bucket can be named "minio". A request signed with an empty region is for
// MinIO, because S3 clients cannot sign that way. With Config.AnyRegion they can, so the path must
// also have the version prefix of a signed MinIO API. Any other request, including an unsigned one,
// goes to the bucket if it exists.
func (c *call) isMinIORequest() bool {
	if c.minioQuery() != "" {
		return true
	}
	if !strings.HasPrefix(c.r.URL.Path, "/minio/") || c.bucket != "minio" || c.level != levelObject {
		return false
	}
	if strings.Contains(c.header("Authorization"), "//s3/aws4_request") && (!c.s.cfg.AnyRegion || isVersionedMinIOPath(c.key)) {
		return true
	}
	if !slices.ContainsFunc(minioPrefixes, func(p string) bool { return strings.HasPrefix(c.key, p) }) {
		return false
	}
	_, err := c.bucketInfo()
	return kind.Is(err, kind.NoSuchBucket)
}

// isVersionedMinIOPath reports whether key starts like admin/v3/ or kms/v1/.
func isVersionedMinIOPath(key string) bool {
	api, rest, _ := strings.Cut(key, "/")
	return (api == "admin" || api == "kms") && len(rest) > 2 && rest[0] == 'v' && '0' <= rest[1] && rest[1] <= '9' && rest[2] == '/'
}

// serveMinIO forwards MinIO admin API calls to Config.MinIO. For other MinIO APIs it returns an
// error that names the Holdfast equivalent. The mc client shows this error to the user.
func (c *call) serveMinIO() error {
	if name := c.minioQuery(); name != "" {
		c.route = c.s.router.unknown // do not log the request as an S3 operation
		c.r.SetPathValue("bucket", c.bucket)
		c.r.SetPathValue("call", name)
	} else if c.s.cfg.MinIO == nil || !strings.HasPrefix(c.key, "admin/") {
		return kind.New(kind.NotImplemented, `This server is Holdfast, which does not implement this MinIO API. `+
			`Use "holdfast admin"; KMS keys are managed with "holdfast admin master-key", and metrics are at /-/metrics.`)
	}
	c.delegated = true
	auditing.Serve(c.s.cfg.Audit, &c.w, c.r, c.s.sourceIP(c.r), c.s.cfg.MinIO)
	return nil
}

// rejectListenRequest returns an error if the request is for an event stream. It must run before
// authentication, because MinIO clients sign the repeated "events" parameter without sorting its
// values, and would otherwise get a signature mismatch instead of this error.
func (c *call) rejectListenRequest() error {
	if c.r.Method != get || c.level == levelObject || !c.query.Has(params.QueryListen) {
		return nil
	}
	c.route = c.s.router.unknown
	return unsupportedExtensionError(`event stream (mc watch, mc mirror --watch). Send the events to a target with "mc event add"`)
}

// unsupportedMinIOQueries lists, for each level, the query parameters that select a MinIO extension
// that is not implemented.
var unsupportedMinIOQueries = [3][]string{
	levelBucket: {"minio-inventory", "qos", "qos-metrics", "replication-check", "replication-reset-cancel"},
	levelObject: {"lambdaArn"},
}

// rejectMinIOExtension returns an error if the request uses a MinIO extension that is not
// implemented. Ignoring the extension would run a different operation. For example,
// DELETE /BUCKET?minio-inventory would delete the bucket.
func (c *call) rejectMinIOExtension() error {
	for i := range c.query {
		if name := c.query[i].Name; slices.Contains(unsupportedMinIOQueries[c.level], name) {
			c.route = c.s.router.unknown
			return unsupportedExtensionError(name + " parameter")
		}
	}
	switch {
	// DeleteBucket ignores this header, because it already fails if the bucket is not empty.
	case c.route.op == "DeleteObject" && params.IsTrue(c.r.Header, "X-Minio-Force-Delete"):
		return unsupportedExtensionError(`forced delete (mc rm --purge). Use "mc rm --versions --force"`)
	case (c.r.Method == get || c.r.Method == head) && params.IsTrue(c.r.Header, "X-Minio-Extract"):
		return unsupportedExtensionError("access to the files in a ZIP archive (mc --zip). Download the archive instead")
	// Reject the header only from MinIO clients. Other clients treat it as ordinary metadata, and
	// may be copying it from another object.
	case c.route.op == opPutObject && params.IsTrue(c.r.Header, "X-Amz-Meta-Snowball-Auto-Extract") && c.isMinIOClient():
		return unsupportedExtensionError("extraction of Snowball archives. Upload the files individually")
	}
	return nil
}

// unsupportedExtensionError returns a NotImplemented error for a MinIO extension. The description
// names the extension and may also suggest an alternative.
func unsupportedExtensionError(description string) error {
	return kind.New(kind.NotImplemented, "Holdfast does not implement MinIO's %s.", description)
}

// isMinIOClient reports whether the request is from mc or one of MinIO's SDKs.
func (c *call) isMinIOClient() bool { return strings.HasPrefix(c.header("User-Agent"), "MinIO (") }

// rewordSchemaError removes AWS's sentence about malformed XML from an error that also has a
// specific reason, if the client is mc or a MinIO SDK. Their users write options, not XML.
func (c *call) rewordSchemaError(err error) error {
	reason, found := strings.CutPrefix(err.Error(), xmlio.Malformed().Error()+": ")
	if !found || !c.isMinIOClient() {
		return err
	}
	return kind.New(kind.MalformedXML, "Invalid %s configuration: %s", c.route.query, reason)
}
