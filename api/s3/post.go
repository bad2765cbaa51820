package s3

import (
	"cmp"
	"net/http"
	"net/textproto"
	"net/url"
	"strings"

	"holdfast/api/s3/s3xml"
	"holdfast/bucket/notification"
	"holdfast/bucket/tagging"
	"holdfast/identity/sigv4"
	"holdfast/internal/kind"
	"holdfast/object"
)

// postObject implements browser-based POST uploads. The form fields take the place of the PutObject
// headers. The request's own headers are dropped, because the signature does not cover them.
func (c *call) postObject() error {
	boundary := parseBoundary(c.header("Content-Type"))
	if boundary == "" || len(c.r.Header["Authorization"]) > 0 || len(c.query) > 0 {
		return c.rejectInvalidForm(boundary)
	}
	if err := c.reserveMemory(postMemory); err != nil { // the sender is not authenticated yet
		return err
	}
	f := newPostForm(c.r.Body, boundary)
	c.body.setTimeLimit(c.s.cfg.documentTime)
	if err := f.readFields(); err != nil {
		return err
	}
	c.body.setTimeLimit(0) // no time limit for the file
	if _, ok := f.fields["key"]; !ok {
		return missingFieldError("key")
	}
	if err := f.expandFilename(); err != nil {
		return err
	}
	if b, ok := f.fields["bucket"]; ok && b != c.bucket {
		return policyViolation("Bucket name does not match.")
	}
	// Always set the bucket field, so that a policy without a bucket condition fails instead of
	// matching every bucket.
	f.fields["bucket"] = c.bucket
	p, err := c.verifyForm(f)
	if err != nil {
		return err
	}
	c.level, c.key = levelObject, f.fields["key"]
	if c.key == "" {
		return badArgument("User key must have a length greater than 0.")
	}
	if !isValidUTF8(c.key) {
		return standardError(kind.InvalidURI)
	}
	if err := c.convertFieldsToHeaders(f); err != nil {
		return err
	}
	if err := c.target.validate(); err != nil {
		return err
	}
	if err := c.checkHeaders(); err != nil {
		return err
	}
	if err := c.authorize(); err != nil {
		return err
	}
	c.authorized = true
	return c.storeForm(f, p)
}

// rejectInvalidForm handles a POST to a bucket that is not a valid form upload. It authenticates
// the request normally and then returns an error that describes the problem.
func (c *call) rejectInvalidForm(boundary string) (err error) {
	if c.identity, c.payload, err = c.s.verifier.Verify(c.r); err != nil {
		return err
	}
	if c.identity.Anonymous && boundary == "" {
		if c.header("Content-Type") != "" { // probably a form with the wrong encoding
			return standardError(kind.PostNoForm)
		}
		return standardError(kind.AccessDenied)
	}
	if err := c.authorize(); err != nil {
		return err
	}
	if err := c.checkHeaders(); err != nil {
		return err
	}
	if boundary != "" {
		return badRequest("A form upload is authenticated only by its fields. The request must not have an Authorization header or query parameters.")
	}
	return standardError(kind.PostNoForm)
}

func missingFieldError(name string) error {
	return invalidArgumentValue(name, "", "Bucket POST must contain a field named '%s'.  If it is specified, please check the order of the fields.", name)
}

func isValidUTF8(s string) bool { return strings.ToValidUTF8(s, "") == s }

// verifyForm authenticates a form and checks it against its policy. A form with neither a policy
// nor a signature is anonymous.
func (c *call) verifyForm(f *postForm) (*postPolicy, error) {
	get := func(name string) string { return f.fields[name] }
	c.formToken = get("x-amz-security-token")
	policy, signed := f.fields["policy"]
	_, v2 := f.fields["signature"]
	_, v2Key := f.fields["awsaccesskeyid"]
	missing := f.missingFields("X-Amz-Algorithm", "X-Amz-Credential", "X-Amz-Date", "X-Amz-Signature")
	v4 := len(missing) == 0 || len(missing) < 4 && !v2 && !v2Key
	var err error
	switch {
	case !signed && (v4 || v2 || v2Key):
		return nil, missingFieldError("policy")
	case !signed:
		c.identity = sigv4.Identity{Anonymous: true}
		return nil, nil
	case v4 && len(missing) > 0:
		return nil, missingFieldError(missing[0])
	case v4:
		c.identity, err = c.s.verifier.VerifyPost(c.ctx, sigv4.Form{Algorithm: get("x-amz-algorithm"), Credential: get("x-amz-credential"),
			Date: get("x-amz-date"), Signature: get("x-amz-signature"), Token: get("x-amz-security-token"), Policy: policy})
	case !v2 && !v2Key:
		return nil, standardError(kind.AccessDenied)
	case !c.s.cfg.PostSignatureV2:
		return nil, badRequest("The authorization mechanism you have provided is not supported. Please use AWS4-HMAC-SHA256.")
	case !v2:
		return nil, missingFieldError("Signature")
	case !v2Key:
		return nil, missingFieldError("AWSAccessKeyId")
	default:
		c.identity, err = c.s.verifier.VerifyPostV2(c.ctx, get("awsaccesskeyid"), get("signature"), get("x-amz-security-token"), policy)
	}
	if err != nil {
		return nil, err
	}
	p, err := parsePostPolicy(policy)
	if err != nil {
		return nil, err
	}
	return p, p.check(f.fields, c.s.cfg.Now())
}

// keptHeaders lists the request headers that a form upload keeps. All other headers are replaced by
// the form fields.
var keptHeaders = []string{"User-Agent", "Referer", headerOrigin, "X-Forwarded-Proto", "X-Forwarded-For"}

// convertFieldsToHeaders replaces the request headers with the PutObject headers that correspond to
// the form fields.
func (c *call) convertFieldsToHeaders(f *postForm) error {
	h := http.Header{}
	for _, name := range keptHeaders {
		if v := c.r.Header[name]; len(v) > 0 {
			h[name] = v
		}
	}
	for name, value := range f.fields {
		canonical := textproto.CanonicalMIMEHeaderKey(name)
		switch {
		case name == "acl":
			canonical = "X-Amz-Acl"
		case name == "tagging":
			set, err := tagging.ParseObject(value)
			if err != nil {
				return err
			}
			canonical, value = "X-Amz-Tagging", set.Header()
		case canonical == headerCopySource || canonical == "X-Amz-Tagging":
			return badArgument("%s is not a valid form field.", name)
		case strings.Contains(" x-amz-signature x-amz-credential x-amz-algorithm x-amz-date x-amz-security-token x-amz-content-sha256 ", " "+name+" "):
			continue // signature fields are not headers, and the payload hash is never verified for a form
		case strings.HasPrefix(canonical, prefixAmz), isStoredHeader(canonical), canonical == "Content-Md5":
		default:
			continue
		}
		if !validHeaderValue(value) {
			return badArgument("The field %s contains characters that are not valid in a header.", sanitizeForError(name))
		}
		h[canonical] = []string{value}
	}
	delete(f.fields, wireCustomerKey)
	c.r.Header = h // c.r is a copy of the original request
	return nil
}

func isStoredHeader(canonical string) bool {
	for _, name := range storedHeaders {
		if name == canonical {
			return true
		}
	}
	return false
}

// storeForm stores the form's file as an object.
func (c *call) storeForm(f *postForm, p *postPolicy) error {
	a, err := c.parseAttributes()
	if err != nil {
		return err
	}
	if err := c.parseWriteEncryption(); err != nil {
		return err
	}
	var u uploadBody
	if u.md5, err = c.contentMD5(); err != nil {
		return err
	}
	checksum, err := c.bodyChecksum()
	if err != nil {
		return err
	}
	complete := false
	if u.body, u.size, complete, err = f.openFile(c.r.ContentLength, c.reserveMemory, c.releaseMemory); err != nil {
		return err
	}
	if err := p.checkSize(u.size, complete); err != nil {
		return err
	}
	u.checksum = checksum(nil)
	if err := requireChecksumForLock(&a, &u); err != nil {
		return err
	}
	req := object.PutRequest{Bucket: c.bucket, Key: c.key, Body: u.body, Size: u.size, ContentMD5: u.md5,
		Checksum: u.checksum, Customer: c.customer, SSE: c.sse, Attributes: a, Events: c.eventsFunc(c.key, notification.ObjectCreatedPost, "")}
	var res object.PutResult
	if complete {
		if err = c.onBodyReceived(); err == nil {
			res, err = c.s.cfg.Engine.Put(c.ctx, req)
		}
	} else {
		res, err = c.s.cfg.Engine.PutWithTail(c.ctx, req, func() ([]byte, error) {
			tail, err := f.readTail()
			if err == nil {
				err = p.checkSize(u.size+int64(len(tail)), true)
			}
			if err == nil {
				err = c.onBodyReceived()
			}
			return tail, err
		})
	}
	if err != nil {
		return err
	}
	c.resultSize = new(res.Size)
	return c.sendFormResponse(f, res)
}

// sendFormResponse sends the redirect or the status (200, 201 or 204) that the form requested.
func (c *call) sendFormResponse(f *postForm, res object.PutResult) error {
	h := newHeaders(c.w.Header())
	h.set("ETag", quoteETag(res.ETag))
	c.setVersionHeader(res.VersionID)
	setChecksumHeaders(&h, res.Checksum)
	c.setEncryptionHeaders(&h, c.sse)
	location := "http"
	if c.secure {
		location = "https"
	}
	location += "://" + c.r.Host + (&url.URL{Path: strings.TrimSuffix(c.r.URL.Path, "/") + "/" + c.key}).EscapedPath()
	redirect := f.fields["success_action_redirect"]
	redirect = cmp.Or(redirect, f.fields["redirect"])
	if to := redirectURL(redirect, c.bucket, c.key, res.ETag); to != "" {
		h.set("Location", to)
		c.sendEmpty(http.StatusSeeOther)
		return nil
	}
	h.set("Location", location)
	switch f.fields["success_action_status"] {
	case "200":
		c.sendEmpty(http.StatusOK)
	case "201":
		doc := s3xml.PostObject{Location: location, Bucket: c.bucket, Key: c.key, QuotedETag: quoteETag(res.ETag)}
		c.sendEncoded(http.StatusCreated, doc.Encode())
	default:
		c.sendEmpty(http.StatusNoContent)
	}
	return nil
}

// redirectURL returns baseURL with the bucket, key and ETag appended to its query. It returns "" if
// baseURL is not an absolute HTTP or HTTPS URL.
func redirectURL(baseURL, bucket, key, etag string) string {
	u, err := url.Parse(baseURL)
	if err != nil || !u.IsAbs() || u.Host == "" || u.Scheme != "http" && u.Scheme != "https" {
		return ""
	}
	if u.RawQuery != "" {
		u.RawQuery += "&"
	}
	u.RawQuery += "bucket=" + url.QueryEscape(bucket) + "&key=" + url.QueryEscape(key) + "&etag=" + url.QueryEscape(quoteETag(etag))
	return u.String()
}
