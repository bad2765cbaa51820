package s3

import (
	"maps"
	"net/http"
	"slices"
	"strings"

	"holdfast/api/s3/authz"
	"holdfast/api/s3/bucketconfig"
	"holdfast/api/s3/s3err"
	"holdfast/api/s3/s3xml"
	"holdfast/bucket/tagging"
	"holdfast/identity/access"
	"holdfast/identity/policy"
	"holdfast/identity/sigv4"
	"holdfast/internal/kind"
)

// S3 Control is the account-level S3 API. Terraform uses it to read and write bucket tags.
const (
	controlPrefix   = "/v20180820/"
	controlTags     = controlPrefix + "tags/"
	headerAccountID = "X-Amz-Account-Id"
)

// controlRoutes maps HTTP methods to the implemented S3 Control operations, which all manage
// resource tags.
var controlRoutes = map[string]*route{
	get:  {op: "ListTagsForResource", run: (*call).listResourceTags},
	post: {op: "TagResource", run: (*call).tagResource},
	del:  {op: "UntagResource", run: (*call).untagResource},
}

func controlAction(r *route) string { return "s3:" + r.op }

// isControlRequest reports whether r is an S3 Control request. S3 Control clients send the account
// ID both in a header and as a prefix of the host name. That prefix must not be mistaken for a
// bucket name.
func isControlRequest(r *http.Request) bool {
	return strings.HasPrefix(r.URL.Path, controlPrefix) && len(r.Header[headerAccountID]) > 0
}

// serveControl handles an S3 Control request. It also writes error responses, because S3 Control
// uses a different XML envelope.
func (c *call) serveControl() error {
	err := c.runControl()
	r := s3err.Of(err)
	if err == nil || c.w.started || c.w.writeErr != nil || c.ctx.Err() != nil || r.Status == s3err.StatusClientClosed {
		return err
	}
	if kind.Is(err, kind.NoSuchBucket) {
		r.Code, r.Message = "NoSuchResource", "The specified resource doesn't exist."
	}
	c.err = err
	c.w.dropObjectHeaders()
	doc := c.errorDocument(r, err)
	c.sendEncoded(r.Status, doc.EncodeControl())
	return nil
}

// runControl authenticates, authorizes and runs an S3 Control operation.
func (c *call) runControl() (err error) {
	if c.identity, c.payload, err = c.s.verifier.Verify(c.r); err != nil {
		return err
	}
	if c.identity.Version == sigv4.VersionTwo { // V2 signs neither the account ID nor the tag keys
		return s3err.BadRequest("S3 Control requires Signature Version 4")
	}
	if c.principal = access.From(c.identity); c.principal.Type == policy.Anonymous {
		return s3err.Standard(kind.AccessDenied)
	}
	arn, tags := strings.CutPrefix(c.r.URL.Path, controlTags)
	route := controlRoutes[c.r.Method]
	if !tags || route == nil {
		return kind.New(kind.NotImplemented, "This S3 Control operation is not implemented. Only ListTagsForResource, TagResource and UntagResource on buckets are supported.")
	}
	c.route = route
	if c.bucket, err = bucketFromARN(arn); err != nil {
		return err
	}
	c.level = levelBucket
	b, err := c.bucketInfo()
	if err != nil {
		return err
	}
	if account := c.header(headerAccountID); account != c.s.buckets.AccountID(b.Owner) && account != c.principal.Account.ID {
		return s3err.Standard(kind.AccessDenied)
	}
	if err := c.checkAuditAvailable(); err != nil {
		return err
	}
	return route.run(c)
}

// bucketFromARN returns the bucket name in an ARN. It accepts any partition.
func bucketFromARN(arn string) (string, error) {
	part := strings.SplitN(arn, ":", 6)
	if len(part) != 6 || part[0] != "arn" || !strings.HasPrefix(part[2], "s3") || part[5] == "" {
		return "", s3err.BadRequest("The resource must be the ARN of a bucket, such as %s", bucketARN("name"))
	}
	if part[2] != "s3" || part[3] != "" || part[4] != "" || strings.Contains(part[5], "/") {
		return "", s3err.NotImplemented("Tagging of resources other than buckets")
	}
	return part[5], nil
}

// authorizeTagging authorizes an S3 Control operation on the bucket. The tags being set or removed
// are provided as condition keys.
func (c *call) authorizeTagging(tags tagging.Set, tagKeys []string) error {
	who := *c.principal
	who.Tags = maps.Clone(who.Tags)
	if who.Tags == nil {
		who.Tags = map[string][]string{}
	}
	for _, t := range tags {
		who.Tags["aws:requesttag/"+strings.ToLower(t.Key)] = []string{t.Value}
		tagKeys = append(tagKeys, t.Key)
	}
	if len(tagKeys) > 0 {
		who.Tags["aws:tagkeys"] = tagKeys
	}
	c.principal = &who
	return c.authorizeKeyAction(controlAction(c.route), authz.ScopeBucket, "")
}

func (c *call) listResourceTags() error {
	if err := c.authorizeTagging(nil, nil); err != nil {
		return err
	}
	b, err := c.bucketInfo()
	if err != nil {
		return err
	}
	set, err := bucketconfig.Tags(b)
	if err != nil {
		return err
	}
	c.sendEncoded(http.StatusOK, s3xml.ResourceTags(set))
	return nil
}

func (c *call) tagResource() error {
	text, err := c.readBody(tagging.MaxBytes, checksumOptional)
	if err != nil {
		return err
	}
	given, err := bucketconfig.ParseResourceTags(text)
	if err != nil {
		return err
	}
	return c.updateBucketTags(given, nil)
}

func (c *call) untagResource() error { return c.updateBucketTags(nil, c.r.URL.Query()["tagKeys"]) }

func (c *call) updateBucketTags(add tagging.Set, remove []string) error {
	if err := c.authorizeTagging(add, slices.Clone(remove)); err != nil {
		return err
	}
	c.authorized = true
	if err := c.s.buckets.UpdateTags(c.ctx, c.bucket, add, remove); err != nil {
		return err
	}
	c.w.sendEmpty(http.StatusNoContent)
	return nil
}
