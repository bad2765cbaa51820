package s3

import (
	"bytes"
	"encoding/base64"
	"net/http"
	"net/url"
	"strconv"
	"strings"

	"holdfast/bucket/tagging"
	"holdfast/internal/kind"
	"holdfast/internal/xmlio"
	"holdfast/object"
)

// listBuckets implements ListBuckets. It returns all buckets unless the request asks for
// pagination.
func (c *call) listBuckets() error {
	limit, paged, err := c.limit("max-buckets", object.MaxBuckets)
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
			return errToken()
		}
		after = string(raw)
	}
	prefix := c.query.get("prefix")
	region := c.query.get("bucket-region")
	var list []object.BucketInfo
	more := false
	if region == "" || region == c.s.cfg.Region { // all buckets are in one region, so other regions are empty
		if list, more, err = c.ownBuckets(prefix, after, limit); err != nil {
			return err
		}
	}
	if c.narrowed != nil && len(list) == 0 {
		return c.narrowed.refused
	}
	h := newHeaders(c.w.Header())
	c.answerSource(&h)
	x := xmlio.New(smallXMLWriter)
	defer x.Free()
	x.Root("ListAllMyBucketsResult")
	x.Open("Buckets")
	folders := c.folders()
	for i := range list {
		x.Open("Bucket")
		x.Elem("Name", list[i].Name)
		x.Time("CreationDate", list[i].Created)
		x.Elem("BucketRegion", list[i].Region)
		x.Elem("BucketArn", bucketARN(list[i].Name))
		for _, folder := range folders.foldersOf(list[i].Name) {
			// Holdfast extension: lets the console open folders of a bucket whose root cannot be
			// listed
			x.Elem("Folder", url.QueryEscape(folder))
		}
		x.Close("Bucket")
	}
	x.Close("Buckets")
	c.s.writeUser(x, "Owner", c.who.Account.Canonical)
	if more && len(list) > 0 {
		x.Elem("ContinuationToken", base64.RawURLEncoding.EncodeToString([]byte(list[len(list)-1].Name)))
	}
	x.Some("Prefix", prefix)
	x.Close("ListAllMyBucketsResult")
	c.sendXML(http.StatusOK, x)
	return nil
}

// listVisibleBuckets returns one page of the buckets that the caller can see.
func (c *call) ownBuckets(prefix, after string, limit int) (own []object.BucketInfo, more bool, err error) {
	// fetch one extra to detect truncation; other accounts' buckets are filtered out
	for ask := limit + 1; ; ask *= 2 {
		page, rest, err := c.s.cfg.Engine.ListBuckets(c.ctx, prefix, after, min(ask, object.MaxBuckets))
		if err != nil {
			return nil, false, err
		}
		for i := range page {
			switch {
			case !c.sees(&page[i]) || !c.narrowed.covers(&page[i]):
			case len(own) == limit:
				return own, true, nil
			default:
				own = append(own, page[i])
			}
		}
		if !rest || len(page) == 0 {
			return own, false, nil
		}
		after = page[len(page)-1].Name
	}
}

func errToken() error { return badArgument("The continuation token provided is incorrect") }

// parsePageSize parses a page size query parameter. The result defaults to maxSize and is capped at
// maxSize.
func (c *call) limit(argument string, most int) (n int, given bool, err error) {
	v := c.query.get(argument)
	if v == "" {
		return most, false, nil
	}
	n64, err := strconv.ParseInt(v, 10, 32)
	if err != nil || n64 < 0 {
		return 0, true, badArgument("Argument %s must be an integer between 0 and 2147483647", argument)
	}
	return min(int(n64), most), true, nil
}

// createBucket implements CreateBucket.
func (c *call) createBucket() error {
	if reservedBucket(c.bucket) {
		return plain(kind.InvalidBucketName)
	}
	req := object.CreateBucketRequest{Name: c.bucket, Owner: c.who.Account.Canonical, Region: c.s.cfg.Region, Documents: map[string][]byte{}}
	if err := c.readBucketHeaders(&req); err != nil {
		return err
	}
	if err := c.readBucketConfiguration(&req); err != nil {
		return err
	}
	err := c.s.cfg.Engine.CreateBucket(c.ctx, req)
	if kind.Is(err, kind.BucketOwnedByYou) && c.s.cfg.Region == defaultRegion {
		err = c.madeAgain(&req)
	}
	if err != nil {
		return err
	}
	c.w.Header()["Location"] = []string{"/" + c.bucket}
	c.w.Header()[headerBucketARN] = []string{bucketARN(c.bucket)}
	c.sendEmpty(http.StatusOK)
	return nil
}

// checkRecreate returns nil if an existing bucket already matches its owner's CreateBucket request.
// In us-east-1, AWS returns 200 in this case for compatibility with old clients. AWS also silently
// replaces the ACL and ignores other differences, whereas checkRecreate rejects both.
func (c *call) madeAgain(req *object.CreateBucketRequest) error {
	b, err := c.bucketInfo()
	if err != nil {
		return err
	}
	ownership := req.Documents[settingOwnership]
	switch {
	case !bytes.Equal(b.Documents[settingACL], req.Documents[settingACL]):
		return plain(kind.BucketExists)
	case req.ObjectLock && !b.ObjectLock,
		ownership != nil && string(ownership) != xmlio.Document(c.s.rulesOf(b).ownership),
		req.Documents[settingTagging] != nil: // AWS rejects even identical tags
		return plain(kind.BucketOwnedByYou)
	}
	return nil
}

// readBucketHeaders parses the CreateBucket headers into req.
func (c *call) readBucketHeaders(req *object.CreateBucketRequest) error {
	if v := c.header("X-Amz-Bucket-Namespace"); v != "" && v != "global" {
		return unbuilt("An account-level bucket namespace (x-amz-bucket-namespace)")
	}
	if err := c.newBucketList(req); err != nil {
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
	doc, err := c.readXML("CreateBucketConfiguration", maxXML, claimsOptional)
	if err != nil || doc == nil {
		return err
	}
	for i, n := range doc.Children(0) {
		switch n.Name {
		case "LocationConstraint":
			if n.Text != "" && n.Text != c.s.cfg.Region && (n.Text != "EU" || c.s.cfg.Region != "eu-west-1") {
				return kind.About(plain(kind.InvalidLocation), "LocationConstraint", n.Text)
			}
		case "Location", "Bucket":
			return unbuilt("A directory bucket")
		case "Tags":
			set, err := newBucketTags(doc, i)
			if err != nil {
				return err
			}
			if len(set) > 0 {
				req.Documents[settingTagging] = []byte(xmlio.Document(set))
			}
		}
	}
	return nil
}

// locationConditionKey returns the value of the s3:LocationConstraint condition key for
// CreateBucket.
func (c *call) locationKey() []string {
	if c.route.op != opCreateBucket {
		return nil
	}
	text, err := c.bodyToDecide(maxXML, claimsOptional)
	if err != nil || text == "" {
		return nil // the handler reports the error
	}
	doc, err := xmlio.Parse(text, "CreateBucketConfiguration")
	if err != nil {
		return nil
	}
	for _, n := range doc.Children(0) {
		if n.Name == "LocationConstraint" {
			return some(n.Text)
		}
	}
	return nil
}

// parseCreateBucketTags parses the tags in element i of doc and validates them like a Tagging
// document.
func newBucketTags(doc xmlio.Doc, i int) (tagging.Set, error) {
	var given tagging.Set
	for j := range doc.Children(i) {
		var t tagging.Tag
		for _, n := range doc.Children(j) {
			switch n.Name {
			case "Key":
				t.Key = n.Text
			case "Value":
				t.Value = n.Text
			}
		}
		given = append(given, t)
	}
	return tagging.ParseBucket(xmlio.Document(given))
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
	c.answerSource(&h)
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
	c.releaseStores(b)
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
	x := xmlio.New(smallXMLWriter)
	defer x.Free()
	x.Root("LocationConstraint")
	if b.Region != defaultRegion {
		x.Text(b.Region)
	}
	x.Close("LocationConstraint")
	c.sendXML(http.StatusOK, x)
	return nil
}
