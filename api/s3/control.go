package s3

import (
	"maps"
	"net/http"
	"slices"
	"strings"

	"holdfast/api/s3/authz"
	"holdfast/api/s3/s3xml"
	"holdfast/bucket/tagging"
	"holdfast/identity/access"
	"holdfast/identity/policy"
	"holdfast/identity/sigv4"
	"holdfast/internal/kind"
	"holdfast/internal/xmlio"
	"holdfast/object"
)

// S3 Control is the account-level S3 API. Terraform uses it to read and write bucket tags.
const (
	controlPrefix   = "/v20180820/"
	controlTags     = controlPrefix + "tags/"
	headerAccountID = "X-Amz-Account-Id"

	// maxTagAttempts is the maximum number of attempts to update a bucket's tags when concurrent
	// updates conflict.
	maxTagAttempts = 8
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
	r := toAPIError(err)
	if err == nil || c.w.started || c.w.writeErr != nil || c.ctx.Err() != nil || r.status == statusClientClosed {
		return err
	}
	if kind.Is(err, kind.NoSuchBucket) {
		r.code, r.message = "NoSuchResource", "The specified resource doesn't exist."
	}
	c.err = err
	c.w.dropObjectHeaders()
	doc := c.errorDocument(r, err)
	c.sendEncoded(r.status, doc.EncodeControl())
	return nil
}

// runControl authenticates, authorizes and runs an S3 Control operation.
func (c *call) runControl() (err error) {
	if c.identity, c.payload, err = c.s.verifier.Verify(c.r); err != nil {
		return err
	}
	if c.identity.Version == sigv4.VersionTwo { // V2 signs neither the account ID nor the tag keys
		return badRequest("S3 Control requires Signature Version 4")
	}
	if c.principal = access.From(c.identity); c.principal.Type == policy.Anonymous {
		return standardError(kind.AccessDenied)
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
	if account := c.header(headerAccountID); account != c.s.accountID(b.Owner) && account != c.principal.Account.ID {
		return standardError(kind.AccessDenied)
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
		return "", badRequest("The resource must be the ARN of a bucket, such as %s", bucketARN("name"))
	}
	if part[2] != "s3" || part[3] != "" || part[4] != "" || strings.Contains(part[5], "/") {
		return "", notImplemented("Tagging of resources other than buckets")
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
	set, err := bucketTags(b)
	if err != nil {
		return err
	}
	doc := s3xml.ResourceTags{Tags: set}
	c.sendEncoded(http.StatusOK, doc.Encode())
	return nil
}

func (c *call) tagResource() error {
	text, err := c.readBody(tagging.MaxBytes, checksumOptional)
	if err != nil {
		return err
	}
	given, err := parseResourceTags(text)
	if err != nil {
		return err
	}
	if err := c.authorizeTagging(given, nil); err != nil {
		return err
	}
	return c.updateBucketTags(func(set tagging.Set) tagging.Set {
		for _, t := range given {
			if i := slices.IndexFunc(set, func(old tagging.Tag) bool { return old.Key == t.Key }); i >= 0 {
				set[i] = t
			} else {
				set = append(set, t)
			}
		}
		return set
	})
}

func (c *call) untagResource() error {
	names := c.r.URL.Query()["tagKeys"]
	if err := c.authorizeTagging(nil, slices.Clone(names)); err != nil {
		return err
	}
	return c.updateBucketTags(func(set tagging.Set) tagging.Set {
		return slices.DeleteFunc(set, func(t tagging.Tag) bool { return slices.Contains(names, t.Key) })
	})
}

// updateBucketTags replaces the bucket's tags with the result of the update callback. It retries on
// conflict, so concurrent updates are not lost.
func (c *call) updateBucketTags(update func(tagging.Set) tagging.Set) error {
	c.authorized = true
	for attempt := 1; ; attempt++ {
		b, err := c.s.cfg.Engine.HeadBucket(c.ctx, c.bucket)
		if err != nil {
			return err
		}
		old, err := bucketTags(&b)
		if err != nil {
			return err
		}
		set, err := tagging.ParseBucket(xmlio.Marshal(update(old))) // enforces the limit on the number of tags
		if err != nil {
			return err
		}
		to := object.BucketChange{Documents: map[string][]byte{settingTagging: nil}, IfRevision: b.Revision}
		if len(set) > 0 {
			to.Documents[settingTagging] = []byte(xmlio.Marshal(set))
		}
		_, err = c.s.cfg.Engine.UpdateBucket(c.ctx, c.bucket, to)
		if err == nil {
			c.sendEmpty(http.StatusNoContent)
		}
		if !kind.Is(err, kind.Conflict) || attempt == maxTagAttempts {
			return err
		}
	}
}

func bucketTags(b *object.BucketInfo) (tagging.Set, error) {
	doc := b.Documents[settingTagging]
	if len(doc) == 0 {
		return nil, nil
	}
	return tagging.ParseBucket(string(doc))
}

// parseResourceTags parses a TagResourceRequest document.
func parseResourceTags(text string) (tagging.Set, error) {
	root, err := xmlio.Decode(text, "TagResourceRequest", tagging.MaxBytes)
	if err != nil {
		return nil, err
	}
	f, err := root.Fields("Tags/")
	if err != nil {
		return nil, err
	}
	list, err := f["Tags"][0].Fields("Tag/*")
	if err != nil {
		return nil, err
	}
	var set tagging.Set
	for _, e := range list["Tag"] {
		t, err := tagging.ParseTag(e)
		if err != nil {
			return nil, err
		}
		_, twice := set.Get(t.Key)
		switch {
		case twice:
			return nil, kind.New(kind.InvalidTag, "There are duplicate tag keys in your request. Remove the duplicate tag keys and try again.")
		case strings.HasPrefix(strings.ToLower(t.Key), "aws:"):
			return nil, kind.New(kind.InvalidTag, `User-defined tag keys can't start with "aws:". This prefix is reserved for system tags. Remove "aws:" from your tag keys and try again.`)
		case t.Validate() != nil:
			return nil, kind.New(kind.InvalidTag, "This request contains a tag key or value that isn't valid. Valid characters include the following: [a-zA-Z+-=._:/]. Tag keys can contain up to 128 characters. Tag values can contain up to 256 characters.")
		}
		set = append(set, t)
	}
	return set, nil
}
