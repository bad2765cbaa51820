package s3

import (
	"bytes"
	"encoding/base64"
	"net/http"
	"strconv"
	"strings"

	"holdfast/api/s3/s3xml"
	"holdfast/internal/kind"
	"holdfast/internal/xmlio"
	"holdfast/object"
)

// listBuckets implements ListBuckets. It returns all buckets unless the request asks for
// pagination.
func (c *call) listBuckets() error {
	limit, paged, err := c.parsePageSize("max-buckets", object.MaxBuckets)
	if err != nil {
		return err
	}
	if paged && limit == 0 {
		return badArgument("max-buckets must be between 1 and %d", object.MaxBuckets)
	}
	var after string
	if t := c.query.get("continuation-token"); t != "" {
		raw, err := base64.RawURLEncoding.DecodeString(t)
		if err != nil {
			return invalidTokenError()
		}
		after = string(raw)
	}
	prefix := c.query.get("prefix")
	region := c.query.get("bucket-region")
	var list []object.BucketInfo
	more := false
	if region == "" || region == c.s.cfg.Region { // all buckets are in one region, so other regions are empty
		if list, more, err = c.listVisibleBuckets(prefix, after, limit); err != nil {
			return err
		}
	}
	if c.bucketFilter != nil && len(list) == 0 {
		return c.bucketFilter.Denial
	}
	h := newHeaders(c.w.Header())
	c.setReplicaSupportHeader(&h)
	c.setCiphertextSupportHeader(&h)
	if err := c.setUnlistedBucketsHeader(&h); err != nil {
		return err
	}
	doc := s3xml.ListBuckets{Buckets: make([]s3xml.Bucket, len(list)), Prefix: prefix, Owner: c.s.aclUser(c.principal.Account.Canonical)}
	folders := c.folderFilter()
	for i := range list {
		b := &list[i]
		doc.Buckets[i] = s3xml.Bucket{Name: b.Name, Region: b.Region, ARN: bucketARN(b.Name), Created: b.Created, Folders: folders.ListableFolders(b.Name)}
	}
	if more && len(list) > 0 {
		doc.NextToken = base64.RawURLEncoding.EncodeToString([]byte(list[len(list)-1].Name))
	}
	c.sendEncoded(http.StatusOK, doc.Encode())
	return nil
}

// listVisibleBuckets returns one page of the buckets that the caller can see.
func (c *call) listVisibleBuckets(prefix, after string, limit int) (buckets []object.BucketInfo, more bool, err error) {
	// Fetch one extra bucket to detect truncation. Filtering out other accounts' buckets may
	// require more batches.
	for batch := limit + 1; ; batch *= 2 {
		page, rest, err := c.s.cfg.Engine.ListBuckets(c.ctx, prefix, after, min(batch, object.MaxBuckets))
		if err != nil {
			return nil, false, err
		}
		for i := range page {
			switch {
			case !c.isBucketVisible(&page[i]) || !c.bucketFilter.Includes(page[i].Name):
			case len(buckets) == limit:
				return buckets, true, nil
			default:
				buckets = append(buckets, page[i])
			}
		}
		if !rest || len(page) == 0 {
			return buckets, false, nil
		}
		after = page[len(page)-1].Name
	}
}

func invalidTokenError() error { return badArgument("The continuation token provided is incorrect") }

// parsePageSize parses a page size query parameter. The result defaults to maxSize and is capped at
// maxSize.
func (c *call) parsePageSize(paramName string, maxSize int) (n int, present bool, err error) {
	v := c.query.get(paramName)
	if v == "" {
		return maxSize, false, nil
	}
	n64, err := strconv.ParseInt(v, 10, 32)
	if err != nil || n64 < 0 {
		return 0, true, badArgument("Argument %s must be an integer between 0 and 2147483647", paramName)
	}
	return min(int(n64), maxSize), true, nil
}

// createBucket implements CreateBucket.
func (c *call) createBucket() error {
	if isReservedBucketName(c.bucket) {
		return standardError(kind.InvalidBucketName)
	}
	req := object.CreateBucketRequest{Name: c.bucket, Owner: c.principal.Account.Canonical, Region: c.s.cfg.Region, Documents: map[string][]byte{}}
	if err := c.readBucketHeaders(&req); err != nil {
		return err
	}
	if err := c.readBucketConfiguration(&req); err != nil {
		return err
	}
	err := c.s.cfg.Engine.CreateBucket(c.ctx, req)
	if kind.Is(err, kind.BucketOwnedByYou) && c.s.cfg.Region == defaultRegion {
		err = c.checkRecreate(&req)
	}
	if err != nil {
		return err
	}
	c.w.Header()["Location"] = []string{"/" + c.bucket}
	c.w.Header()[headerBucketARN] = []string{bucketARN(c.bucket)}
	c.sendEmpty(http.StatusOK)
	return nil
}

// checkRecreate handles a CreateBucket request for a bucket that the caller already owns. It
// returns nil if the bucket matches the request, because AWS returns 200 in us-east-1 for
// compatibility with old clients. If the bucket differs, it returns an error, whereas AWS silently
// replaces the ACL and ignores other differences.
func (c *call) checkRecreate(req *object.CreateBucketRequest) error {
	b, err := c.bucketInfo()
	if err != nil {
		return err
	}
	ownership := req.Documents[settingOwnership]
	switch {
	case !bytes.Equal(b.Documents[settingACL], req.Documents[settingACL]):
		return standardError(kind.BucketExists)
	case req.ObjectLock && !b.ObjectLock,
		ownership != nil && string(ownership) != xmlio.Marshal(c.s.rulesFor(b).ownership),
		req.Documents[settingTagging] != nil: // AWS rejects even identical tags
		return standardError(kind.BucketOwnedByYou)
	}
	return nil
}

// readBucketHeaders parses the CreateBucket headers into req.
func (c *call) readBucketHeaders(req *object.CreateBucketRequest) error {
	if v := c.header("X-Amz-Bucket-Namespace"); v != "" && v != "global" {
		return notImplemented("An account-level bucket namespace (x-amz-bucket-namespace)")
	}
	if err := c.applyBucketACL(req); err != nil {
		return err
	}
	switch v := c.header(headerLockEnabled); strings.ToLower(v) {
	case "true":
		req.ObjectLock = true
	case "", "false":
	default:
		return badArgument("The value of x-amz-bucket-object-lock-enabled must be true or false.")
	}
	return nil
}

// readBucketConfiguration parses the CreateBucket body into req. A location constraint must match
// the server's region.
func (c *call) readBucketConfiguration(req *object.CreateBucketRequest) error {
	doc, err := c.readXML("CreateBucketConfiguration", maxXML, checksumOptional)
	if err != nil || doc == nil {
		return err
	}
	for i, n := range doc.Children(0) {
		switch n.Name {
		case "LocationConstraint":
			if n.Text != "" && n.Text != c.s.cfg.Region && (n.Text != "EU" || c.s.cfg.Region != "eu-west-1") {
				return kind.WithDetails(standardError(kind.InvalidLocation), "LocationConstraint", n.Text)
			}
		case "Location", "Bucket":
			return notImplemented("A directory bucket")
		case "Tags":
			set, err := s3xml.ParseBucketTags(doc, i)
			if err != nil {
				return err
			}
			if len(set) > 0 {
				req.Documents[settingTagging] = []byte(xmlio.Marshal(set))
			}
		}
	}
	return nil
}

// locationConditionKey returns the value of the s3:LocationConstraint condition key for
// CreateBucket.
func (c *call) locationConditionKey() []string {
	if c.route.op != opCreateBucket {
		return nil
	}
	text, err := c.readBodyOnce(maxXML, checksumOptional)
	if err != nil || text == "" {
		return nil // the handler reports the error
	}
	doc, err := xmlio.Parse(text, "CreateBucketConfiguration")
	if err != nil {
		return nil
	}
	for _, n := range doc.Children(0) {
		if n.Name == "LocationConstraint" {
			return sliceIfNotEmpty(n.Text)
		}
	}
	return nil
}

// headBucket implements HeadBucket.
func (c *call) headBucket() error {
	b, err := c.bucketInfo()
	if err != nil {
		return err
	}
	h := newHeaders(c.w.Header())
	h.set(headerBucketRegion, b.Region)
	h.set(headerBucketARN, bucketARN(b.Name))
	h.set("x-amz-access-point-alias", "false")
	c.setReplicaSupportHeader(&h)
	h.set("Content-Type", "application/xml")
	c.w.WriteHeader(http.StatusOK)
	return nil
}

// deleteBucket implements DeleteBucket. The bucket must be empty.
func (c *call) deleteBucket() error {
	b, err := c.bucketInfo()
	if err != nil {
		return err
	}
	if err := c.s.cfg.Engine.DeleteBucket(c.ctx, c.bucket); err != nil {
		return err
	}
	c.releaseReplicationTargets(b)
	c.sendEmpty(http.StatusNoContent)
	return nil
}

// getBucketLocation implements GetBucketLocation. The region us-east-1 is reported as an empty
// element.
func (c *call) getBucketLocation() error {
	b, err := c.bucketInfo()
	if err != nil {
		return err
	}
	var doc s3xml.BucketLocation
	if b.Region != defaultRegion {
		doc.Region = b.Region
	}
	c.sendEncoded(http.StatusOK, doc.Encode())
	return nil
}
